package api

import (
	"bumpless/appliance/audit"
)

// Requests about audit records and drills.
var (
	ListRecords = endpoint[RecordsRequest, []audit.Envelope](Route{
		Name: "record/list", Effect: EffectRead, Roles: everyone, LargeResponse: true,
		Summary: "fetch signed audit records",
	})
	AddNote = endpoint[NoteRequest, Accepted](Route{
		Name: "record/note", Effect: EffectOperate, Roles: []string{Operator, Engineer, SecurityAuditor},
		Summary: "append a note to an audit record, which stays unchanged",
	})
	RunDrill = watch[DrillRequest, DrillLine](Route{
		Name: "drill/run", Effect: EffectOperate, Roles: operators,
		Summary: "run a move or link drill; it continues if the caller disconnects",
	})
	RunDisruptiveDrill = watch[DrillRequest, DrillLine](Route{
		Name: "drill/run-disruptive", Effect: EffectInterrupt, Roles: engineers,
		Summary: "run a failover, power or hang drill; it continues if the caller disconnects",
	})
	ApproveDrill = endpoint[ApproveRequest, Accepted](Route{
		Name: "drill/approve", Effect: EffectInterrupt, Roles: operators,
		Summary: "approve another user's drill",
	})
	PeerApproveDrill = endpoint[HostApproveRequest, Accepted](Route{
		Name: "peer/approve-drill", Effect: EffectInternal, Roles: hosts,
		Summary: "forward a user's approval to the host on which the drill waits",
	})
	PeerInjectFault = endpoint[FaultRequest, Nothing](Route{
		Name: "peer/inject-fault", Effect: EffectInternal, Roles: hosts,
		Summary: "inject a drill's fault on this host",
	})
	PeerMeasure = endpoint[MeasureRequest, MeasureAnswer](Route{
		Name: "peer/measure", Effect: EffectInternal, Roles: hosts,
		Summary: "report the frames of guests that this host received on the station bus",
	})
	PeerSignRecord = endpoint[audit.Envelope, audit.Signature](Route{
		Name: "peer/sign-record", Effect: EffectInternal, Roles: hosts,
		Summary: "countersign the calling host's audit record",
	})
	PeerStoreRecord = endpoint[audit.Envelope, Nothing](Route{
		Name: "peer/store-record", Effect: EffectInternal, Roles: hosts,
		Summary: "store a copy of an audit record",
	})
	PeerMissedRecords = endpoint[MissedRequest, []audit.Envelope](Route{
		Name: "peer/missed-records", Effect: EffectInternal, Roles: hosts, LargeResponse: true,
		Summary: "fetch the audit records that the calling host lacks",
	})
)

// RecordsRequest asks for signed records: one by its name, or the newest.
type RecordsRequest struct {
	ID    string `json:"id,omitempty"`
	Limit int    `json:"limit,omitempty"` // 0: as many as fit into an answer
}

// MaxRecordsBytes bounds the records of one answer.
const MaxRecordsBytes = 8 << 20

// NoteRequest appends a person's words to a record.
type NoteRequest struct {
	ID   string `json:"id"`
	Text string `json:"text"`
}

// DrillRequest orders a drill. See package drill.
type DrillRequest struct {
	Kind   string `json:"kind"`   // move, failover: of a guest; power, hang, link: of a host
	Target string `json:"target"` // the guest or the host
	Reason string `json:"reason,omitempty"`
	// Force although guests have no partner that does their work meanwhile: needs the role ENGINEER.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// Endpoint returns the request that runs a drill of this kind.
func (r DrillRequest) Endpoint() Watch[DrillRequest, DrillLine] {
	if r.Kind == "move" || r.Kind == "link" {
		return RunDrill
	}
	return RunDisruptiveDrill
}

// ApproveRequest lets another person's drill begin that waits for it.
type ApproveRequest struct {
	ID     string `json:"id"` // as DrillLine.Approve has it
	DryRun bool   `json:"dry_run,omitempty"`
}

// HostApproveRequest hands it on to the host on which the drill waits.
type HostApproveRequest struct {
	By Caller `json:"by"` // as the asking host has identified him
	ApproveRequest
}

// DrillLine is a line about a drill; the last one is Final.
type DrillLine struct {
	AtMs  int64  `json:"at_ms"` // wall clock, since 1970
	Phase string `json:"phase"` // plan, waiting, step, finished
	Text  string `json:"text"`
	// Approve is the ID of a drill that waits for the approval of a second person.
	Approve string `json:"approve,omitempty"`
	// Outcome and Record of a drill that has ended; with a dry run there is no record.
	Outcome string `json:"outcome,omitempty"`
	Record  string `json:"record,omitempty"`
	Final   bool   `json:"final,omitempty"` // nothing more comes
}

// MeasureRequest asks how the station bus heard guests since so long ago.
type MeasureRequest struct {
	AgoMs  int64    `json:"ago_ms"`
	Guests []string `json:"guests"`
}

// MeasureAnswer of one host. Measured is empty where it does not hear the bus.
type MeasureAnswer struct {
	Host     audit.Host          `json:"host"`
	Measured []audit.Measurement `json:"measured"`
}

// MissedRequest asks for records that are newer than those numbers, by chain.
type MissedRequest struct {
	Newest map[string]int `json:"newest"`
}

// FaultRequest is a drill's fault on the called host.
type FaultRequest struct {
	By      Caller `json:"by"`    // as the asking host has identified him
	Fault   string `json:"fault"` // hang; failover of Guest; lan_a or lan_b is down for Seconds
	Guest   string `json:"guest,omitempty"`
	Seconds int    `json:"seconds,omitempty"`
}
