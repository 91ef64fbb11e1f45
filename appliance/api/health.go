package api

import (
	"bumpless/watchdog/health"
)

// Requests about hardware health.
var (
	GetHealth = endpoint[HealthRequest, []HostHealth](Route{
		Name: "host/health", Effect: EffectRead, Roles: everyone,
		Summary: "show the hardware health of hosts",
	})
)

// HealthRequest asks how the hardware of a host is; "" for all hosts of the site.
type HealthRequest struct {
	Host string `json:"host,omitempty"`
}

// HostHealth is what a host's daemon measures of its own hardware.
type HostHealth struct {
	Host string `json:"host"`
	health.Report
	// AgeS since the host looked, in seconds.
	AgeS float64 `json:"age_s"`
	// Reason nothing is known of the host; "" if something is.
	Reason string `json:"reason,omitempty"`
}
