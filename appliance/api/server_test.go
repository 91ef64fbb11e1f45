package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"bumpless/appliance/pki"
)

// fake is both backends; it notes who asked for what.
type fake struct {
	mu    sync.Mutex
	asked []string
}

func (f *fake) Guest(_ context.Context, by Caller, _ GuestRequest) (Accepted, error) {
	f.note("guest", by)
	return Accepted{}, nil
}

func (f *fake) Definition(context.Context, GuestNameRequest) (GuestDefinition, error) {
	return GuestDefinition{}, nil
}

func (f *fake) PowerGuest(_ context.Context, by Caller, _ PowerRequest) (Accepted, error) {
	f.note("power", by)
	return Accepted{}, nil
}

func (f *fake) Console(_ context.Context, _ Caller, _ ConsoleRequest, tell func(ConsoleLine)) error {
	tell(ConsoleLine{Final: true})
	return nil
}

func (f *fake) Type(_ context.Context, by Caller, _ TypeRequest) (Nothing, error) {
	f.note("type", by)
	return Nothing{}, nil
}

func (f *fake) CheckGuest(context.Context, CheckGuestRequest) (GuestCheck, error) {
	return GuestCheck{}, nil
}

func (f *fake) note(verb string, by Caller) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked = append(f.asked, verb+" by "+by.Name+" "+by.Role)
}

func (f *fake) all() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.asked)
}

func (f *fake) Status(context.Context) (Status, error) { return Status{Site: "north"}, nil }
func (f *fake) Move(_ context.Context, by Caller, r MoveRequest) (Accepted, error) {
	f.note("move", by)
	if r.Guest == "none" {
		return Accepted{}, &Refusal{Code: "unknown", Text: "no guest none"}
	}
	if r.Guest == "broken" {
		return Accepted{}, errors.New("the disk is full")
	}
	return Accepted{Move: r.Guest + "-1"}, nil
}
func (f *fake) Drain(_ context.Context, by Caller, _ HostRequest) (Accepted, error) {
	f.note("drain", by)
	return Accepted{}, nil
}
func (f *fake) Resume(_ context.Context, by Caller, _ HostRequest) (Accepted, error) {
	f.note("resume", by)
	return Accepted{}, nil
}
func (f *fake) Init(_ context.Context, by Caller, _ InitRequest) (Accepted, error) {
	f.note("init", by)
	return Accepted{}, nil
}
func (f *fake) Member(_ context.Context, by Caller, _ MemberRequest) (Accepted, error) {
	f.note("member", by)
	return Accepted{}, nil
}
func (f *fake) ConfirmOff(_ context.Context, by Caller, _ HostRequest) (Accepted, error) {
	f.note("confirm-off", by)
	return Accepted{}, nil
}
func (f *fake) Fences(context.Context) ([]Fence, error) {
	return []Fence{{Host: "host-b", Power: "on"}}, nil
}
func (f *fake) Health(_ context.Context, r HealthRequest) ([]HostHealth, error) {
	return []HostHealth{{Host: r.Host}}, nil
}
func (f *fake) Streams(_ context.Context, r StreamsRequest) ([]GuestStreams, error) {
	return []GuestStreams{{Guest: r.Guest, Streams: []Stream{}}}, nil
}
func (f *fake) Sleep(context.Context) (Nothing, error) { return Nothing{}, nil }

func (f *fake) LeaderConfirmOff(_ context.Context, r ConfirmOffRequest) (Accepted, error) {
	f.note("host/confirm-off "+r.Host+" for", r.By)
	return Accepted{}, nil
}
func (f *fake) Revoke(_ context.Context, by Caller, _ RevokeRequest) (Accepted, error) {
	f.note("revoke", by)
	return Accepted{}, nil
}
func (f *fake) Explain(context.Context, ExplainRequest) ([]Explanation, error) { return nil, nil }
func (f *fake) Advise(context.Context) (Advice, error)                         { return Advice{}, nil }
func (f *fake) Events(context.Context, EventsRequest) ([]Event, error)         { return nil, nil }
func (f *fake) Progress(_ context.Context, _ ProgressRequest, tell func(Progress)) error {
	tell(Progress{Phase: "stream", Pass: &Pass{Number: 1}})
	tell(Progress{Phase: "finished", Outcome: "moved", Final: true})
	return nil
}
func (f *fake) Trace(_ context.Context, by Caller, r TraceRequest, tell func(TraceLine)) error {
	f.note("trace", by)
	if r.Guest == "none" {
		return &Refusal{Code: "unknown", Text: "no guest none"}
	}
	tell(TraceLine{Phase: "stream", Pass: 1, Pages: 100})
	if r.Guest == "broken" {
		return errors.New("the guest was stopped")
	}
	tell(TraceLine{Phase: "file", Chunk: []byte("BT")})
	tell(TraceLine{Phase: "file", Chunk: []byte("RC"), Final: true})
	return nil
}
func (f *fake) Lease(_ context.Context, host string, _ LeaseRequest) (LeaseAnswer, error) {
	f.note("host/lease", Caller{Name: host, Role: HostRole})
	return LeaseAnswer{Granted: true}, nil
}
func (f *fake) Propose(context.Context, string, ProposeRequest) (ProposeAnswer, error) {
	return ProposeAnswer{}, nil
}
func (f *fake) Ping(context.Context, string) (Pong, error) { return Pong{FailoverDelay: 1}, nil }
func (f *fake) Capabilities(context.Context) (json.RawMessage, error) {
	return json.RawMessage(`{}`), nil
}
func (f *fake) Commit(_ context.Context, host string, r CommitRequest) (CommitAnswer, error) {
	f.note("host/commit of "+r.Move, Caller{Name: host, Role: HostRole})
	return CommitAnswer{Runs: true}, nil
}
func (f *fake) LocalProgress(ctx context.Context, r ProgressRequest, tell func(Progress)) error {
	if r.Move == "endless" {
		tell(Progress{Phase: "stream"})
		<-ctx.Done()
	}
	return f.Progress(ctx, r, tell)
}

// The table itself: what it says is part of the threat model.
func TestOnlyOperatorsAndEngineersOrder(t *testing.T) {
	for verb, roles := range Verbs {
		for _, role := range append(slices.Clone(pki.Roles), HostRole) {
			want := true
			switch {
			case strings.HasPrefix(verb, "host/"):
				want = role == HostRole
			case slices.Contains([]string{"console", "type", "screen", "latency"}, verb): // a daemon passes on what belongs to another host
				want = role == Operator || role == Engineer || role == HostRole
			case verb == "move" || verb == "drain" || verb == "resume" || verb == "trace" || verb == "guest" || verb == "power" || verb == "snapshot":
				want = role == Operator || role == Engineer
			case verb == "init" || verb == "member":
				want = role == Operator || role == Engineer || role == "INSTALLER"
			case verb == "confirm-off":
				want = role == Engineer
			case verb == "image" || verb == "image/take": // a daemon copies images to the others
				want = role == Engineer || role == HostRole
			case strings.HasPrefix(verb, "machine/") && verb != "machine/versions":
				want = role == Engineer || role == "INSTALLER"
			case verb == "drill" || verb == "drill/approve":
				want = role == Operator || role == Engineer
			case verb == "note":
				want = role == Operator || role == Engineer || role == "SECAUD"
			case verb == "revoke":
				want = role == Engineer || role == "SECADM"
			}
			if got := slices.Contains(roles, role); got != want {
				t.Errorf("Verbs[%s] has %s: %v; want %v", verb, role, got, want)
			}
		}
	}
	if err := Allow(Caller{Name: "x", Role: Engineer}, "format"); err == nil {
		t.Error("Allow() lets a verb pass that the table does not have")
	}
}

func TestAsHoldsACallerToTheTable(t *testing.T) {
	f := &fake{}
	b := As(f, Caller{Name: "console@host-a", Role: Viewer}, slog.New(slog.DiscardHandler))
	ctx := context.Background()
	_, moved := b.Move(ctx, Caller{Name: "x", Role: Engineer}, MoveRequest{})
	_, drained := b.Drain(ctx, Caller{}, HostRequest{})
	_, resumed := b.Resume(ctx, Caller{}, HostRequest{})
	_, confirmed := b.ConfirmOff(ctx, Caller{}, HostRequest{})
	for verb, err := range map[string]error{"move": moved, "drain": drained, "resume": resumed, "confirm-off": confirmed} {
		var r *Refusal
		if !errors.As(err, &r) || r.Code != "permission-denied" {
			t.Errorf("%s as VIEWER = %v; want refused", verb, err)
		}
	}
	if s, err := b.Status(ctx); err != nil || s.Site != "north" {
		t.Errorf("Status() as VIEWER = %v, %v; want the status", s, err)
	}
	if err := As(f, Caller{Name: "x", Role: "GUEST"}, slog.New(slog.DiscardHandler)).Progress(ctx, ProgressRequest{}, func(Progress) { t.Error("told") }); err == nil {
		t.Error("Progress() as GUEST is not refused")
	}
	var told bytes.Buffer
	if err := b.Progress(ctx, ProgressRequest{}, func(p Progress) { told.WriteString(p.Phase + " ") }); err != nil || told.String() != "stream finished " {
		t.Errorf("Progress() as VIEWER told %q, %v", told.String(), err)
	}
	if asked := f.all(); len(asked) > 0 {
		t.Errorf("the backend saw %q; want nothing", asked)
	}
}
