package api

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
)

var olga = Caller{Name: "olga@host-a", Role: Operator}

func TestMuxAuthorisesEveryRoute(t *testing.T) {
	mux, handled := NewMux(slog.New(slog.DiscardHandler)), false
	for _, kind := range []Kind{KindEndpoint, KindWatch, KindStream} {
		for _, r := range Routes() {
			h := handler{route: r}
			for _, role := range append(slices.Clone(users), ServerRole, WitnessRole, "", "GUEST") {
				session := mux.As(Caller{Name: "x", Role: role})
				var err error
				switch handled = false; kind {
				case KindEndpoint:
					h.call = func(context.Context, Caller, []byte) ([]byte, error) { handled = true; return nil, nil }
					mux.handlers[r] = h
					_, err = session.Call(t.Context(), r, nil)
				case KindWatch:
					h.watch = func(context.Context, Caller, []byte, func([]byte) error) error {
						handled = true
						return nil
					}
					mux.handlers[r] = h
					err = session.Watch(t.Context(), r, nil, nil)
				case KindStream:
					h.accept = func(context.Context, Caller, []byte) (func(io.ReadWriteCloser), error) {
						handled = true
						return nil, nil
					}
					mux.handlers[r] = h
					_, err = session.Accept(t.Context(), r, nil)
				}
				var refusal *Refusal
				denied := errors.As(err, &refusal) && refusal.Code == "permission-denied"
				if want := slices.Contains(r.Roles, role); handled != want || denied == want {
					t.Errorf("%s (kind %d) as %q: handled = %v, error %v; want handled = %v", r.Name, kind, role,
						handled, err, want)
				}
			}
		}
	}
}

func TestAHandlerGetsTheCallerAndADeadline(t *testing.T) {
	mux := NewMux(slog.New(slog.DiscardHandler))
	Handle(mux, Drain, func(ctx context.Context, by Caller, r HostRequest) (Accepted, error) {
		if _, ok := ctx.Deadline(); !ok {
			t.Error("the handler has no deadline")
		}
		return Accepted{Text: by.Name + " drains " + r.Host}, nil
	})
	a, err := Drain.Call(t.Context(), mux.As(olga), HostRequest{Host: "host-b"})
	if err != nil || a.Text != "olga@host-a drains host-b" {
		t.Errorf("Drain.Call() = %+v, %v; want the handler's response", a, err)
	}
	_, err = Resume.Call(t.Context(), mux.As(olga), HostRequest{})
	if err == nil || !strings.Contains(err.Error(), "no handler") {
		t.Errorf("Resume.Call() = %v; want an error about the missing handler", err)
	}
	if missing := mux.Unhandled(); slices.Contains(missing, Drain.Name) || !slices.Contains(missing, Resume.Name) {
		t.Errorf("Unhandled() = %v; want host/resume and not host/drain", missing)
	}
}

func TestAStreamWorksInTheSameProcess(t *testing.T) {
	mux := NewMux(slog.New(slog.DiscardHandler))
	Handle(mux, OpenScreen, func(_ context.Context, _ Caller, r GuestNameRequest) (func(io.ReadWriteCloser), error) {
		return func(s io.ReadWriteCloser) { _, _ = io.WriteString(s, r.Guest) }, nil
	})
	s, err := OpenScreen.Open(t.Context(), mux.As(olga), GuestNameRequest{Guest: "main1"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if b, err := io.ReadAll(s); err != nil || string(b) != "main1" {
		t.Errorf("ReadAll() = %q, %v; want main1", b, err)
	}
}

func TestMuxLogsRequests(t *testing.T) {
	var log strings.Builder
	mux := NewMux(slog.New(slog.NewTextHandler(&log,
		&slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}})))
	Handle(mux, GetStatus, func(context.Context, Caller, Nothing) (Status, error) { return Status{}, nil })
	Handle(mux, Drain, func(context.Context, Caller, HostRequest) (Accepted, error) { return Accepted{}, nil })
	Handle(mux, Move, func(context.Context, Caller, MoveRequest) (Accepted, error) { return Accepted{}, io.EOF })
	Handle(mux, WriteConsole, func(context.Context, Caller, TypeRequest) (Nothing, error) { return Nothing{}, nil })
	Handle(mux, RunDrill, func(_ context.Context, _ Caller, _ DrillRequest, send func(Progress)) error {
		send(Progress{})
		send(Progress{})
		return nil
	})
	ctx, conn := t.Context(), mux.As(olga)
	// The results are ignored here, because the test checks them in the log.
	_, _ = GetStatus.Call(ctx, conn, Nothing{})
	_, _ = Drain.Call(ctx, conn, HostRequest{Host: "host-b", DryRun: true})
	_, _ = Move.Call(ctx, conn, MoveRequest{Guest: "main1"})
	_, _ = ConfirmOff.Call(ctx, conn, HostRequest{})
	for _, guest := range []string{"main1", "main1", "main2"} {
		_, _ = WriteConsole.Call(ctx, conn, TypeRequest{Guest: guest, Text: []byte("secret")})
	}
	_ = RunDrill.Call(ctx, conn, DrillRequest{}, func(Progress) {})
	want := `level=INFO msg="request done" endpoint=host/drain effect=operate caller=olga@host-a role=OPERATOR target_host=host-b dry_run=true
level=WARN msg="request failed" endpoint=guest/move effect=operate caller=olga@host-a role=OPERATOR guest=main1 error=EOF
level=WARN msg="request refused" endpoint=host/confirm-off effect=split-brain caller=olga@host-a role=OPERATOR error="refused: olga@host-a has the role OPERATOR; host/confirm-off needs one of [ENGINEER]"
level=INFO msg="request done" endpoint=guest/console-input effect=access caller=olga@host-a role=OPERATOR guest=main1
level=INFO msg="request done" endpoint=guest/console-input effect=access caller=olga@host-a role=OPERATOR guest=main2
level=INFO msg="request started" endpoint=drill/run effect=operate caller=olga@host-a role=OPERATOR
level=INFO msg="request done" endpoint=drill/run effect=operate caller=olga@host-a role=OPERATOR
`
	if log.String() != want {
		t.Errorf("the log is\n%swant\n%s", &log, want)
	}
}
