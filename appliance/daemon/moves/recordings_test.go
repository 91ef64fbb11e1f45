package moves

import (
	"context"
	"errors"
	"testing"
	"time"

	"bumpless/appliance/api"
)

func TestAGuestIsTracedOnceAtATimeAndNotWhileItMoves(t *testing.T) {
	var all Recordings
	code := func() string {
		_, _, err := all.Begin(context.Background(), "main1")
		var r *api.Refusal
		if errors.As(err, &r) {
			return r.Code
		}
		return ""
	}
	if got := code(); got != "" {
		t.Fatalf("the first trace is refused: %s", got)
	}
	if got := code(); got != "busy" {
		t.Errorf("a second trace = %q; want busy", got)
	}
	if _, _, err := all.Begin(context.Background(), "main2"); err != nil {
		t.Errorf("a trace of another guest = %v", err)
	}
	all.Gone("main1")
	all.yield("main1")
	if got := code(); got != "moving" {
		t.Errorf("a trace during a move = %q; want moving", got)
	}
	all.moved("main1")
	if got := code(); got != "" {
		t.Errorf("a trace after a move = %q; want none refused", got)
	}
}

func TestAMoveEndsATraceAndWaitsUntilItHasLetGo(t *testing.T) {
	var all Recordings
	ctx, _, err := all.Begin(context.Background(), "main1")
	if err != nil {
		t.Fatal(err)
	}
	yielded := make(chan struct{})
	go func() { defer close(yielded); all.yield("main1") }()
	<-ctx.Done()
	if cause := context.Cause(ctx); !errors.Is(cause, errMoveBegins) {
		t.Errorf("the trace ends with %v; want %v", cause, errMoveBegins)
	}
	select {
	case <-yielded:
		t.Error("yield() returned although the trace's gateway lives")
	case <-time.After(20 * time.Millisecond):
	}
	all.Gone("main1")
	select {
	case <-yielded:
	case <-time.After(patience):
		t.Error("yield() does not return although the trace's gateway is gone")
	}
}
