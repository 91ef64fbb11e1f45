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
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/qmp/qmptest"
)

// fakeInstance is the QEMU monitor of an incoming instance that has loaded its state and is paused.
type fakeInstance struct {
	mu      sync.Mutex
	status  string
	refuses bool // makes the `cont` command fail
}

func (c *fakeInstance) is() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status
}

func (c *fakeInstance) answer(command qmptest.Command) (string, error) {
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

// arriving is a destination host with an incoming move. A shell script acts as its migrator.
type arriving struct {
	*Host
	instance *fakeInstance
	move     replicated.Move
	results  chan agent.MoveResult
}

// lease makes the agent request a lease and grants it.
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
	a := &arriving{
		Host:     h,
		instance: &fakeInstance{status: "paused"},
		results:  make(chan agent.MoveResult, 1),
		move: replicated.Move{
			ID:       "g-2",
			Guest:    "g",
			From:     "host-b",
			To:       "host-a",
			Epoch:    2,
			BudgetMs: 300,
			Phase:    phase,
		},
	}
	h.setMove(a.move)
	qmptest.Serve(t, h.Instances.Hypervisor.MoveSocket("g", 2), a.instance.answer)
	if err := h.runMigrator(t.Context(), a.move, destination, migratorapi.DestinationConfig{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if g := h.migrators.get("g-2"); g != nil {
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
		t.Fatal("the agent received no result from the migrator")
		return agent.MoveResult{}
	}
}

// loaded waits until the migrator has reported that the guest is ready to resume.
func (a *arriving) loaded(t *testing.T) {
	t.Helper()
	g := a.migrators.get(a.move.ID)
	for end := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
		if g.arrival.Loaded() {
			return
		}
		if time.Now().After(end) {
			t.Fatal("the migrator did not report that it is ready")
		}
	}
}

const (
	readyThenHangs = "echo '{\"phase\":\"ready\",\"at_ms\":1}'\nexec sleep 60\n"
	readyThenDies  = "echo '{\"phase\":\"ready\",\"at_ms\":1}'\nexit 1\n"
	readyThenObeys = "echo '{\"phase\":\"ready\",\"at_ms\":1}'\nread abort\nexit 1\n"
	runsThenHangs  = "echo '{\"phase\":\"ready\",\"at_ms\":1}'\necho '{\"phase\":\"running\",\"at_ms\":2}'\nexec " +
		"sleep 60\n"
)

func TestResentCommitReplacesHungMigrator(t *testing.T) {
	a := newArriving(t, replicated.Ready, readyThenHangs)
	a.loaded(t)
	answer, err := a.Commit(context.Background(), "host-b", api.CommitRequest{Move: "g-2"})
	if err != nil || !answer.Running || a.instance.is() != "running" {
		t.Errorf("Commit() = %+v, %v, the instance is %s; want it to run", answer, err, a.instance.is())
	}
	if r := a.result(t); r.Outcome != plan.Moved {
		t.Errorf("the agent received %+v; want moved, or it kills a running instance", r)
	}
}

func TestResentCommitResumesAfterMigratorDied(t *testing.T) {
	a := newArriving(t, replicated.Ready, readyThenDies)
	<-a.migrators.get("g-2").Done
	answer, err := a.Commit(context.Background(), "host-b", api.CommitRequest{Move: "g-2"})
	if err != nil || !answer.Running || a.instance.is() != "running" {
		t.Errorf("Commit() = %+v, %v, the instance is %s; want it to run", answer, err, a.instance.is())
	}
	if r := a.result(t); r.Outcome != plan.Moved {
		t.Errorf("the agent received %+v; want moved", r)
	}
}

func TestLateCommitChangesNothing(t *testing.T) {
	a := newArriving(t, replicated.Ready, readyThenDies)
	if r := a.result(t); r.Outcome != plan.Failed {
		t.Fatalf("the agent received %+v; want failed", r)
	}
	answer, err := a.Commit(context.Background(), "host-b", api.CommitRequest{Move: "g-2"})
	if err != nil || answer.Running || a.instance.is() != "paused" {
		t.Errorf("Commit() = %+v, %v, the instance is %s; want it left: the agent may be killing it", answer, err,
			a.instance.is())
	}
}

func TestInDoubtMoveResumesLoadedDestination(t *testing.T) {
	a := newArriving(t, replicated.InDoubt, readyThenHangs)
	a.loaded(t)
	a.grace = time.Hour
	ctx, cancel := context.WithTimeout(t.Context(), abortTimeout)
	defer cancel()
	a.AbortMove(ctx, agent.AbortMove{Move: "g-2", Why: "the destination's instance is no longer wanted"})
	if r := a.result(t); r.Outcome != plan.Moved || a.instance.is() != "running" {
		t.Errorf("the agent received %+v, the instance is %s; want moved and running", r, a.instance.is())
	}
	if ctx.Err() != nil {
		t.Error("AbortMove() gave the migrator time to end by itself")
	}
}

// Under Xen, a crash on arrival and a pending arrival look the same. Only the marker file for
// incoming instances distinguishes them.
func TestMovedInstanceIsNoLongerIncoming(t *testing.T) {
	a := newArriving(t, replicated.InDoubt, readyThenHangs)
	store := &a.Instances.Hypervisor.(*qemu.Runner).Store
	if err := errors.Join(os.MkdirAll(store.Dir("g", 2), 0o700), store.MarkIncoming("g", 2)); err != nil {
		t.Fatal(err)
	}
	a.loaded(t)
	a.AbortMove(t.Context(), agent.AbortMove{Move: "g-2", Why: "the destination's instance is no longer wanted"})
	if r := a.result(t); r.Outcome != plan.Moved || store.Instance("g", 2).Incoming {
		t.Errorf("the agent received %+v, and the instance counts as incoming: %v; want moved and false", r,
			store.Instance("g", 2).Incoming)
	}
}

func TestAbortBeforeCommitDoesNotResume(t *testing.T) {
	a := newArriving(t, replicated.Ready, readyThenObeys)
	a.loaded(t)
	a.AbortMove(t.Context(), agent.AbortMove{Move: "g-2", Why: "enough"})
	if r := a.result(t); r.Outcome != plan.Failed || a.instance.is() != "paused" {
		t.Errorf("the agent received %+v, the instance is %s; want failed, and paused", r, a.instance.is())
	}
}

func TestWorkingMigratorIsNotKilled(t *testing.T) {
	a := newArriving(t, replicated.Ready, runsThenHangs)
	a.loaded(t)
	g := a.migrators.get("g-2")
	once, cancel := context.WithCancel(t.Context())
	cancel()
	for end := time.Now().Add(patience); time.Now().Before(end); { // wait for the process's second line
		if runs, _ := g.arrival.Settle(once, func() {}); runs { // Commit reports a failure below
			break
		}
	}
	answer, err := a.Commit(context.Background(), "host-b", api.CommitRequest{Move: "g-2"})
	if err != nil || !answer.Running {
		t.Errorf("Commit() = %+v, %v; want that it runs", answer, err)
	}
	select {
	case <-g.Done:
		t.Error("the migrator was ended")
	case <-time.After(50 * time.Millisecond):
	}
}

func TestFailedResumeIsNotReportedAsMoved(t *testing.T) {
	a := newArriving(t, replicated.Ready, readyThenHangs)
	a.instance.refuses = true
	a.loaded(t)
	answer, err := a.Commit(context.Background(), "host-b", api.CommitRequest{Move: "g-2"})
	if err != nil || answer.Running || !strings.Contains(answer.Reason, "lock") {
		t.Errorf("Commit() = %+v, %v; want QEMU's refusal", answer, err)
	}
	if r := a.result(t); r.Outcome != plan.Failed {
		t.Errorf("the agent received %+v; want failed", r)
	}
}

func TestCommitWithoutLeaseDoesNotResume(t *testing.T) {
	a := newArrivingWithoutLease(t, replicated.Ready, readyThenHangs)
	a.loaded(t)
	answer, err := a.Commit(context.Background(), "host-b", api.CommitRequest{Move: "g-2"})
	if err != nil || answer.Running || a.instance.is() != "paused" {
		t.Errorf("Commit() = %+v, %v, the instance is %s; want it left paused", answer, err, a.instance.is())
	}
}

func TestOnlySourceMaySendCommit(t *testing.T) {
	a := newArriving(t, replicated.Ready, readyThenHangs)
	a.loaded(t)
	for host, move := range map[string]string{"host-c": "g-2", "host-a": "g-2", "host-b": "g-3"} {
		var refused *api.Refusal
		if _, err := a.Commit(context.Background(), host, api.CommitRequest{Move: move}); !errors.As(err, &refused) {
			t.Errorf("Commit() of %s by %s = %v; want a refusal", move, host, err)
		}
	}
	if a.instance.is() != "paused" {
		t.Error("the instance runs")
	}
}

func TestCommitIsNotResentWithoutMarker(t *testing.T) {
	h := newTestHost(t)
	m := replicated.Move{ID: "g-2", To: "host-b"}
	dir := h.moveDir(m.ID)
	if err := os.MkdirAll(filepath.Dir(string(dir)), 0o700); err != nil {
		t.Fatal(err)
	}
	// Put a file in place of the move's directory, so that the commit marker file in it cannot be read.
	if err := os.WriteFile(string(dir), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	h.Log = slog.New(slog.NewTextHandler(&log, nil))
	if h.resendCommit(t.Context(), m) || log.String() != "" {
		t.Errorf("COMMIT was sent again: %s; want nothing sent", &log)
	}
}
