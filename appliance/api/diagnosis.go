package api

// Endpoints that examine hosts.
var (
	RunDoctor = endpoint[HostsRequest, []DoctorReport](Route{
		Name: "host/doctor", Effect: EffectRead, Hosts: hosts,
		Summary: "check hosts against the site's configuration",
	})
	// The logs name users and their addresses, as the audit trail does. So the same roles may read them.
	CollectSupport = watch[SupportRequest, SupportPart](Route{
		Name: "support/collect", Effect: EffectAudit,
		Summary: "fetch a host's logs, configuration and state, without secrets",
	})
	PeerCollectSupport = watch[Nothing, SupportPart](Route{
		Name: "peer/support", Effect: EffectInternal, Hosts: servers,
		Summary: "fetch this host's logs, configuration and state, without secrets",
	})
)

// HostsRequest selects one host, or all hosts if Host is "".
type HostsRequest struct {
	Host string `json:"host,omitempty"`
}

// Severity is how serious a Finding is.
type Severity string

// Severities, the worst first.
const (
	// SeverityCritical means that a guest cannot start or run on the host, or may be stopped needlessly.
	SeverityCritical Severity = "critical"
	// SeverityWarning means that guests run, but redundancy, timing or a planned move is at risk.
	SeverityWarning Severity = "warning"
	// SeverityNotChecked means that the check could not run, so a problem may be hidden.
	SeverityNotChecked Severity = "not-checked"
	SeverityOK         Severity = "ok"
)

// Finding is one result of a check of `bumpless doctor`.
type Finding struct {
	Check    string   `json:"check"`
	Severity Severity `json:"severity"`
	Summary  string   `json:"summary"`          // what the check found
	Impact   string   `json:"impact,omitempty"` // why it matters
	Remedy   string   `json:"remedy,omitempty"` // how to fix it, with a command if there is one
	// Alarm is true if the finding only names alarms.
	Alarm bool `json:"alarm,omitempty"`
}

// DoctorReport holds the findings of all checks on one host.
type DoctorReport struct {
	Site     string    `json:"site"`
	Host     string    `json:"host"`
	Findings []Finding `json:"findings"` // the worst first
}

// Worst returns the highest severity in the report.
func (r DoctorReport) Worst() Severity {
	if len(r.Findings) == 0 {
		return SeverityOK
	}
	return r.Findings[0].Severity
}

// Count returns the number of findings with severity s.
func (r DoctorReport) Count(s Severity) (n int) {
	for _, f := range r.Findings {
		if f.Severity == s {
			n++
		}
	}
	return n
}

// SupportRequest names the host whose files are wanted.
type SupportRequest struct {
	Host string `json:"host"`
}

// SupportPart is the next part of a file for a support bundle.
type SupportPart struct {
	File string `json:"file"`
	Data []byte `json:"data,omitempty"`
	// Problem states why the file is missing or incomplete.
	Problem string `json:"problem,omitempty"`
}
