package moves

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/vm/qemu"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/qmp/qmptest"
)

// copyHere is the monitor of a copy that was loaded and waits.
type copyHere struct {
	mu      sync.Mutex
	status  string
	refuses bool // `cont`
}

func (c *copyHere) is() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status
}

func (c *copyHere) answer(command qmptest.Command) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch command.Execute {
	case "query-status":
		return fmt.Sprintf(`{"status": %q}`, c.status), nil
	case "query-migrate":
		return `{"status": "completed"}`, nil
	case "cont":
		if c.refuses {
			return "", errors.New(`Failed to get "write" lock`)
		}
		c.status = "running"
	}
	return "", nil
}

// arriving is a host whose destination's gateway, that script, has begun.
type arriving struct {
	*Host
	copy    *copyHere
	move    replicated.Move
	results chan agent.MoveResult
}

// lease is granted as soon as the agent asks for one.
func (h *Host) lease(t *testing.T) {
	t.Helper()
	for _, a := range h.Loop.Step(agent.Tick{}) {
		if ask, ok := a.(agent.AskLease); ok {
			h.Loop.Step(agent.LeaseReply{AskedAt: ask.AskedAt, Granted: true, Terms: agent.DefaultTiming().Terms()})
			return
		}
	}
	t.Fatal("the agent asks for no lease")
}

func newArriving(t *testing.T, phase replicated.Phase, script string) *arriving {
	t.Helper()
	a := newArrivingWithoutLease(t, phase, script)
	a.lease(t)
	return a
}

func newArrivingWithoutLease(t *testing.T, phase replicated.Phase, script string) *arriving {
	t.Helper()
	h := newTestHost(t)
	h.Config.Current().Move.MarginMs = 20
	h.runs(t, "read config\n"+script)
	a := &arriving{Host: h, copy: &copyHere{status: "paused"}, results: make(chan agent.MoveResult, 1),
		move: replicated.Move{ID: "g-2", Guest: "g", From: "host-b", To: "host-a", Epoch: 2, BudgetMs: 300, Phase: phase}}
	h.logSays(a.move)
	qmptest.Serve(t, h.Copies.Hypervisor.MoveSocket("g", 2), a.copy.answer)
	if err := h.runGateway(t.Context(), a.move, destination, gatewayapi.DestinationConfig{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if g := h.gateways.get("g-2"); g != nil {
			g.End()
		}
	})
	go func() {
		for e := h.Loop.Next(t.Context(), nil); e != nil; e = h.Loop.Next(t.Context(), nil) {
			if r, ok := e.(agent.MoveResult); ok {
				a.results <- r
				return
			}
		}
	}()
	return a
}

func (a *arriving) result(t *testing.T) agent.MoveResult {
	t.Helper()
	select {
	case r := <-a.results:
		return r
	case <-time.After(patience):
		t.Fatal("the agent is not told how the gateway ended")
		return agent.MoveResult{}
	}
}

// loaded waits until the gateway's word that it is ready has come.
func (a *arriving) loaded(t *testing.T) {
	t.Helper()
	g := a.gateways.get(a.move.ID)
	for end := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
		if g.arrival.Loaded() {
			return
		}
		if time.Now().After(end) {
			t.Fatal("the gateway did not say that it is ready")
		}
	}
}

const (
	readyThenHangs = "echo '{\"phase\":\"ready\",\"at_ms\":1}'\nexec sleep 60\n"
	readyThenDies  = "echo '{\"phase\":\"ready\",\"at_ms\":1}'\nexit 1\n"
	readyThenObeys = "echo '{\"phase\":\"ready\",\"at_ms\":1}'\nread abort\nexit 1\n"
	runsThenHangs  = "echo '{\"phase\":\"ready\",\"at_ms\":1}'\necho '{\"phase\":\"running\",\"at_ms\":2}'\nexec sleep 60\n"
)

func TestCOMMITThatIsSentAgainReplacesAGatewayThatHangs(t *testing.T) {
	a := newArriving(t, replicated.Ready, readyThenHangs)
	a.loaded(t)
	began := time.Now()
	answer, err := a.Commit(context.Background(), "host-b", api.CommitRequest{Move: "g-2"})
	if err != nil || !answer.Running || a.copy.is() != "running" {
		t.Errorf("Commit() = %+v, %v, the copy is %s; want it to run", answer, err, a.copy.is())
	}
	if took := time.Since(began); took > time.Second {
		t.Errorf("Commit() took %v; want much less than a gateway is given to end by itself", took)
	}
	if r := a.result(t); r.Outcome != replicated.Moved {
		t.Errorf("the agent is told %+v; want moved, or it kills a copy that runs", r)
	}
}

func TestCOMMITFindsAGatewayThatDiedALittleEarlier(t *testing.T) {
	a := newArriving(t, replicated.Ready, readyThenDies)
	<-a.gateways.get("g-2").Done
	answer, err := a.Commit(context.Background(), "host-b", api.CommitRequest{Move: "g-2"})
	if err != nil || !answer.Running || a.copy.is() != "running" {
		t.Errorf("Commit() = %+v, %v, the copy is %s; want it to run", answer, err, a.copy.is())
	}
	if r := a.result(t); r.Outcome != replicated.Moved {
		t.Errorf("the agent is told %+v; want moved", r)
	}
}

func TestCOMMITThatIsTooLateChangesNothing(t *testing.T) {
	a := newArriving(t, replicated.Ready, readyThenDies)
	if r := a.result(t); r.Outcome != replicated.Failed {
		t.Fatalf("the agent is told %+v; want failed", r)
	}
	answer, err := a.Commit(context.Background(), "host-b", api.CommitRequest{Move: "g-2"})
	if err != nil || answer.Running || a.copy.is() != "paused" {
		t.Errorf("Commit() = %+v, %v, the copy is %s; want it left: the agent may be killing it", answer, err, a.copy.is())
	}
}

func TestAMoveInDoubtRunsAtADestinationThatHasLoadedIt(t *testing.T) {
	a := newArriving(t, replicated.InDoubt, readyThenHangs)
	a.loaded(t)
	began := time.Now()
	a.AbortMove(t.Context(), agent.AbortMove{Move: "g-2", Why: "the destination's copy is no longer wanted"})
	if r := a.result(t); r.Outcome != replicated.Moved || a.copy.is() != "running" || time.Since(began) > abortGrace {
		t.Errorf("the agent is told %+v after %v, the copy is %s; want moved, running, and no grace", r, time.Since(began), a.copy.is())
	}
}

// Under Xen nothing else tells a copy that has crashed at once from one that has not come yet.
func TestACopyThatAMoveHasBroughtIsNotWaitedFor(t *testing.T) {
	a := newArriving(t, replicated.InDoubt, readyThenHangs)
	store := &a.Copies.Hypervisor.(*qemu.Runner).Store
	if err := errors.Join(os.MkdirAll(store.Dir("g", 2), 0o700), store.MarkIncoming("g", 2)); err != nil {
		t.Fatal(err)
	}
	a.loaded(t)
	a.AbortMove(t.Context(), agent.AbortMove{Move: "g-2", Why: "the destination's copy is no longer wanted"})
	if r := a.result(t); r.Outcome != replicated.Moved || store.Instance("g", 2).Incoming {
		t.Errorf("the agent is told %+v, and the copy counts as incoming: %v; want moved, and not", r, store.Instance("g", 2).Incoming)
	}
}

func TestAMoveThatIsAbortedBeforeCOMMITDoesNotRunHere(t *testing.T) {
	a := newArriving(t, replicated.Ready, readyThenObeys)
	a.loaded(t)
	a.AbortMove(t.Context(), agent.AbortMove{Move: "g-2", Why: "enough"})
	if r := a.result(t); r.Outcome != replicated.Failed || a.copy.is() != "paused" {
		t.Errorf("the agent is told %+v, the copy is %s; want failed, and paused", r, a.copy.is())
	}
}

func TestAGatewayThatRunsItsGuestIsLeftAlone(t *testing.T) {
	a := newArriving(t, replicated.Ready, runsThenHangs)
	a.loaded(t)
	answer, err := a.Commit(context.Background(), "host-b", api.CommitRequest{Move: "g-2"})
	if err != nil || !answer.Running {
		t.Errorf("Commit() = %+v, %v; want that it runs", answer, err)
	}
	select {
	case <-a.gateways.get("g-2").Done:
		t.Error("the gateway was ended")
	case <-time.After(50 * time.Millisecond):
	}
}

func TestACopyThatRefusesToRunIsNotReportedAsMoved(t *testing.T) {
	a := newArriving(t, replicated.Ready, readyThenHangs)
	a.copy.refuses = true
	a.loaded(t)
	answer, err := a.Commit(context.Background(), "host-b", api.CommitRequest{Move: "g-2"})
	if err != nil || answer.Running || !strings.Contains(answer.Reason, "lock") {
		t.Errorf("Commit() = %+v, %v; want QEMU's refusal", answer, err)
	}
	if r := a.result(t); r.Outcome != replicated.Failed {
		t.Errorf("the agent is told %+v; want failed", r)
	}
}

func TestAHostWithoutALeaseRunsNothingOnCOMMIT(t *testing.T) {
	a := newArrivingWithoutLease(t, replicated.Ready, readyThenHangs)
	a.loaded(t)
	answer, err := a.Commit(context.Background(), "host-b", api.CommitRequest{Move: "g-2"})
	if err != nil || answer.Running || a.copy.is() != "paused" {
		t.Errorf("Commit() = %+v, %v, the copy is %s; want it left paused", answer, err, a.copy.is())
	}
}

func TestOnlyTheSourceSaysCOMMIT(t *testing.T) {
	a := newArriving(t, replicated.Ready, readyThenHangs)
	a.loaded(t)
	for host, move := range map[string]string{"host-c": "g-2", "host-a": "g-2", "host-b": "g-3"} {
		var refused *api.Refusal
		if _, err := a.Commit(context.Background(), host, api.CommitRequest{Move: move}); !errors.As(err, &refused) {
			t.Errorf("Commit() of %s by %s = %v; want a refusal", move, host, err)
		}
	}
	if a.copy.is() != "paused" {
		t.Error("the copy runs")
	}
}

func TestWithoutAMarkerThatWasSeenCOMMITIsNotSentAgain(t *testing.T) {
	h := newTestHost(t)
	m := replicated.Move{ID: "g-2", To: "host-b"}
	dir := h.moveDir(m.ID)
	if err := os.MkdirAll(filepath.Dir(string(dir)), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(string(dir), nil, 0o600); err != nil { // no directory: it cannot be looked for
		t.Fatal(err)
	}
	var log strings.Builder
	h.Log = slog.New(slog.NewTextHandler(&log, nil))
	if h.commitAgain(t.Context(), m) || log.String() != "" {
		t.Errorf("COMMIT was sent again: %s; want the source to stay silent", &log)
	}
}
