package api

import (
	"bumpless/watchdog/health"
)

// Endpoints for hardware health.
var (
	GetHealth = endpoint[HealthRequest, []HostHealth](Route{
		Name: "host/health", Effect: EffectRead, Hosts: hosts,
		Summary: "show the hardware health of hosts",
	})
	AcceptFinding = endpoint[AcceptRequest, Accepted](Route{
		Name: "host/accept-finding", Effect: EffectOperate,
		Summary: "tolerate one hardware finding until it gets worse, or withdraw that acceptance",
	})
)

// AcceptRequest names a known hardware problem (a finding) that the user accepts.
type AcceptRequest struct {
	Host      string `json:"host"`
	Component string `json:"component"`
	// Rule names the check that found the problem. It may be "" if the component has only one problem.
	Rule string `json:"rule,omitempty"`
	// Withdraw revokes an earlier acceptance, so that the problem affects the host's health again.
	Withdraw bool   `json:"withdraw,omitempty"`
	Reason   string `json:"reason,omitempty"`
	DryRun   bool   `json:"dry_run,omitempty"`
}

// HealthRequest asks for the hardware health of one host, or of all hosts if Host is "".
type HealthRequest struct {
	Host string `json:"host,omitempty"`
}

// HostHealth is the health of a host's hardware, as measured by that host's daemon.
type HostHealth struct {
	Host string `json:"host"`
	health.Report
	// AgeS is the time since the host last read its sensors, in seconds.
	AgeS float64 `json:"age_s"`
	// Reason explains why there is no report for the host. It is "" if there is a report.
	Reason string `json:"reason,omitempty"`
}
