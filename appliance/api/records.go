package api

import (
	"bumpless/appliance/evidence"
)

// Endpoints for records and drills.
var (
	ListRecords = endpoint[RecordsRequest, []evidence.Envelope](Route{
		Name: "record/list", Effect: EffectRead, Hosts: hosts, LargeResponse: true,
		Summary: "fetch signed records",
	})
	AddNote = endpoint[NoteRequest, Accepted](Route{
		Name: "record/note", Effect: EffectAnnotate,
		Summary: "append a note to a record, which stays unchanged",
	})
	RunDrill = work[DrillRequest]("drill", Route{
		Name: "drill/run", Effect: EffectOperate, Gated: true,
		Summary: "run a move or link drill",
	})
	RunDisruptiveDrill = work[DrillRequest]("drill", Route{
		Name: "drill/run-disruptive", Effect: EffectUnprotect, Gated: true,
		Summary: "run a failover, power or hang drill",
	})
	ApproveDrill = endpoint[ApproveRequest, Accepted](Route{
		Name: "drill/approve", Effect: EffectInterrupt,
		Summary: "approve another user's drill",
	})
	PeerApproveDrill = endpoint[HostApproveRequest, Accepted](Route{
		Name: "peer/approve-drill", Effect: EffectInternal, Hosts: servers,
		Summary: "forward a user's approval to the host on which the drill waits",
	})
	PeerInjectFault = endpoint[FaultRequest, Nothing](Route{
		Name: "peer/inject-fault", Effect: EffectInternal, Hosts: hosts,
		Summary: "inject a drill's fault on this host",
	})
	PeerMeasure = endpoint[MeasureRequest, MeasureAnswer](Route{
		Name: "peer/measure", Effect: EffectInternal, Hosts: hosts,
		Summary: "report the frames of guests that this host received on the station bus",
	})
	PeerSignRecord = endpoint[evidence.Envelope, evidence.Signature](Route{
		Name: "peer/sign-record", Effect: EffectInternal, Hosts: hosts,
		Summary: "countersign the calling host's record",
	})
	PeerStoreRecord = endpoint[evidence.Envelope, Nothing](Route{
		Name: "peer/store-record", Effect: EffectInternal, Hosts: hosts,
		Summary: "store a copy of a record",
	})
	PeerMissedRecords = endpoint[MissedRequest, []evidence.Envelope](Route{
		Name: "peer/missed-records", Effect: EffectInternal, Hosts: hosts, LargeResponse: true,
		Summary: "fetch the records that the calling host lacks",
	})
	PeerRecordBacklog = endpoint[BacklogRequest, BacklogAnswer](Route{
		Name: "peer/record-backlog", Effect: EffectInternal, Hosts: hosts,
		Summary: "ask whether a host is going to write the records of some events",
	})
)

// RecordsRequest asks for signed records: the record with the given ID, or else the newest records.
type RecordsRequest struct {
	ID    string `json:"id,omitempty"`
	Limit int    `json:"limit,omitempty"` // 0 means as many as fit into one response
}

// MaxRecordsBytes is the maximum total size of the records in one response.
const MaxRecordsBytes = 8 << 20

// NoteRequest appends a user's note to a record.
type NoteRequest struct {
	ID   string `json:"id"`
	Text string `json:"text"`
}

// DrillKind describes a value of DrillRequest.Kind.
type DrillKind struct {
	Name string
	// OfGuest is true if the target is a guest, and false if it is a server.
	OfGuest bool
	Summary string
}

// DrillKinds lists all kinds of drill, the least disruptive first.
var DrillKinds = []DrillKind{
	{"move", true, "move the guest to another server and back"},
	{"link", false, "take each LAN of the host down for 10 s, one at a time"},
	{"failover", true, "kill the guest's instance and check that it is restarted"},
	{"power", false, "switch the host off and on again through its fence device"},
	{"hang", false, "stop petting the host's watchdog, so that it resets the host"},
}

// DrillRequest starts a drill. See package drill.
type DrillRequest struct {
	Kind   string `json:"kind"`   // move or failover for a guest; power, hang or link for a host
	Target string `json:"target"` // the guest or the host
	Reason string `json:"reason,omitempty"`
	// Force runs the drill even if an affected guest has no partner that is able to trip. It needs the role ENGINEER.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// Name returns the drill's kind and target, as evidence.Record.Drill has them.
func (r DrillRequest) Name() string { return r.Kind + " " + r.Target }

// Endpoint returns the endpoint that runs a drill of this kind.
func (r DrillRequest) Endpoint() Work[DrillRequest] {
	if r.Kind == "move" || r.Kind == "link" {
		return RunDrill
	}
	return RunDisruptiveDrill
}

// ApproveRequest approves another user's drill, which then starts.
type ApproveRequest struct {
	ID     string `json:"id"` // the ID of the drill's operation
	DryRun bool   `json:"dry_run,omitempty"`
}

// HostApproveRequest forwards an approval to the host on which the drill is waiting.
type HostApproveRequest struct {
	By Caller `json:"by"` // the user, as authenticated by the forwarding host
	ApproveRequest
}

// DrillPreview summarises what a drill would do.
type DrillPreview struct {
	Text string `json:"text"`
	// Down lists the guests that the drill stops.
	Down []string `json:"down,omitempty"`
	// EstimateS is a rough estimate of the drill's duration, in seconds. It is no limit.
	EstimateS int `json:"estimate_s"`
}

// MeasureRequest asks a host which station bus frames it has received from Guests in the last AgoMs milliseconds.
type MeasureRequest struct {
	AgoMs int64 `json:"ago_ms"`
	// EndedAgoMs ends the period that many milliseconds before now.
	EndedAgoMs int64    `json:"ended_ago_ms,omitempty"`
	Guests     []string `json:"guests"`
}

// MeasureAnswer is the response to a MeasureRequest. Measured has one entry for each of the guests.
type MeasureAnswer struct {
	Host     evidence.Host          `json:"host"`
	Measured []evidence.Measurement `json:"measured"`
}

// MissedRequest asks for the records that the caller lacks. Records are numbered within hash chains, and Newest
// maps each chain to the highest record number that the caller has.
type MissedRequest struct {
	Newest map[string]int `json:"newest"`
}

// BacklogRequest names events whose records the caller lacks, by their evidence.Record.Event.
type BacklogRequest struct {
	Events []string `json:"events"`
}

// BacklogAnswer is the response to a BacklogRequest. It omits the events that the host does not know.
type BacklogAnswer struct {
	Waiting []string `json:"waiting"` // the host has not begun to write their records
	Taken   []string `json:"taken"`   // the host is writing their records, or has them
}

// FaultRequest injects a drill's fault on the called host.
type FaultRequest struct {
	Fault   string `json:"fault"` // hang, failover (kills Guest), or lan_a or lan_b (link down for Seconds)
	Guest   string `json:"guest,omitempty"`
	Seconds int    `json:"seconds,omitempty"`
}
