package api

import (
	"context"

	"bumpless/appliance/audit"
)

func (f *fake) Records(context.Context, RecordsRequest) ([]audit.Envelope, error) { return nil, nil }
func (f *fake) Note(_ context.Context, by Caller, _ NoteRequest) (Accepted, error) {
	f.note("note", by)
	return Accepted{}, nil
}
func (f *fake) Drill(_ context.Context, by Caller, _ DrillRequest, tell func(DrillLine)) error {
	f.note("drill", by)
	tell(DrillLine{Phase: "step", Text: "moves"})
	tell(DrillLine{Phase: "finished", Outcome: "passed", Final: true})
	return nil
}
func (f *fake) Measure(context.Context, MeasureRequest) (MeasureAnswer, error) {
	return MeasureAnswer{}, nil
}
func (f *fake) Sign(_ context.Context, host string, _ audit.Envelope) (audit.Signature, error) {
	f.note("host/sign", Caller{Name: host, Role: HostRole})
	return audit.Signature{KeyID: "1"}, nil
}
func (f *fake) ApproveDrill(context.Context, Caller, ApproveRequest) (Accepted, error) {
	return Accepted{}, nil
}
func (f *fake) ApproveHere(context.Context, HostApproveRequest) (Accepted, error) {
	return Accepted{}, nil
}
func (f *fake) Keep(context.Context, audit.Envelope) (Nothing, error) { return Nothing{}, nil }
func (f *fake) Missed(context.Context, MissedRequest) ([]audit.Envelope, error) {
	return nil, nil
}
func (f *fake) Strike(context.Context, string, StrikeRequest) (Nothing, error) {
	return Nothing{}, nil
}
