package api

import (
	"context"

	"bumpless/appliance/audit"
)

// RecordsRequest asks for signed records: one by its name, or the newest.
type RecordsRequest struct {
	ID     string `json:"id,omitempty"`
	Newest int    `json:"newest,omitempty"` // 0: as many as fit into an answer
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
	Phase string `json:"phase"` // plan, waiting, step, error, finished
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

// StrikeRequest is a drill's fault on the called host.
type StrikeRequest struct {
	By      Caller `json:"by"`    // as the asking host has identified him
	Fault   string `json:"fault"` // hang; failover of Guest; lan_a or lan_b is down for Seconds
	Guest   string `json:"guest,omitempty"`
	Seconds int    `json:"seconds,omitempty"`
}

// RecordBackend has what people ask about records and drills; part of Backend.
type RecordBackend interface {
	Records(ctx context.Context, r RecordsRequest) ([]audit.Envelope, error)
	Note(ctx context.Context, by Caller, r NoteRequest) (Accepted, error)
	// Drill calls tell for each line until the last one. It runs to its end when ctx ends.
	Drill(ctx context.Context, by Caller, r DrillRequest, tell func(DrillLine)) error
	ApproveDrill(ctx context.Context, by Caller, r ApproveRequest) (Accepted, error)
}

// RecordHostBackend has what hosts ask of each other for them; part of HostBackend.
type RecordHostBackend interface {
	Measure(ctx context.Context, r MeasureRequest) (MeasureAnswer, error)
	// Sign a record that the calling host has written.
	Sign(ctx context.Context, host string, e audit.Envelope) (audit.Signature, error)
	Keep(ctx context.Context, e audit.Envelope) (Nothing, error)
	Missed(ctx context.Context, r MissedRequest) ([]audit.Envelope, error)
	Strike(ctx context.Context, host string, r StrikeRequest) (Nothing, error)
	// ApproveHere approves a drill that waits on this host.
	ApproveHere(ctx context.Context, r HostApproveRequest) (Accepted, error)
}

func (a as) Records(ctx context.Context, r RecordsRequest) ([]audit.Envelope, error) {
	return checked(a, "records", r, func(r RecordsRequest) ([]audit.Envelope, error) { return a.b.Records(ctx, r) })
}

func (a as) Note(ctx context.Context, _ Caller, r NoteRequest) (Accepted, error) {
	return checked(a, "note", r, func(r NoteRequest) (Accepted, error) { return a.b.Note(ctx, a.c, r) })
}

func (a as) Drill(ctx context.Context, _ Caller, r DrillRequest, tell func(DrillLine)) error {
	return a.checked("drill", func() error { return a.b.Drill(ctx, a.c, r, tell) })
}

func (a as) ApproveDrill(ctx context.Context, _ Caller, r ApproveRequest) (Accepted, error) {
	return checked(a, "drill/approve", r, func(r ApproveRequest) (Accepted, error) { return a.b.ApproveDrill(ctx, a.c, r) })
}
