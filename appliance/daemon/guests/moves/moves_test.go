package moves

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

// hangs is a script for a fake migrator that reports that it has stopped the guest and then hangs.
const hangs = `read config
echo '{"phase":"stop","at_ms":1}'
exec sleep 60
`

func TestHungMigratorIsKilledWithinBudget(t *testing.T) {
	h := newTestHost(t)
	h.Config.Current().Move.MarginMs = 200
	h.runs(t, hangs)
	began := time.Now()
	if err := h.runMigrator(t.Context(), replicated.Move{ID: "m", Guest: "g", BudgetMs: 1000}, source,
		migratorapi.SourceConfig{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if g := h.migrators.get("m"); g != nil {
			g.Kill()
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for e := h.Loop.Next(ctx, nil); e != nil; e = h.Loop.Next(ctx, nil) {
		if r, ok := e.(agent.MoveResult); ok {
			took := time.Since(began)
			if r.Outcome != plan.Failed || r.Committed || took < 800*time.Millisecond {
				t.Errorf("result = %+v after %v; want failed, not committed, and not before the migrator's own deadline",
					r, took)
			}
			return
		}
	}
	t.Fatal("the migrator still keeps its guest stopped")
}

// Regression test: if a migrator died while its guest was stopped, the guest was resumed only after the daemon
// had polled all local instances, including an unresponsive one.
func TestStoppedGuestDoesNotWaitForOtherMonitors(t *testing.T) {
	h := newTestHost(t)
	monitor := filepath.Join(h.Config.Current().RunDir, "g", "h.1", "qmp.sock")
	if err := os.MkdirAll(filepath.Dir(monitor), 0o700); err != nil {
		t.Fatal(err)
	}
	silent, err := net.Listen("unix", monitor)
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	startIdleProcess(t, "socket,id=qmp,path="+monitor+",server=on")
	if found, err := h.Instances.Hypervisor.Find(); err != nil || len(found) != 1 {
		t.Fatalf("Find() = %v, %v; want the unresponsive instance", found, err)
	}
	h.runs(t, "read config\necho '{\"phase\":\"stop\",\"at_ms\":1}'\n")
	if err := h.runMigrator(t.Context(), replicated.Move{ID: "m", Guest: "g", BudgetMs: 60_000}, source,
		migratorapi.SourceConfig{}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for e := h.Loop.Next(ctx, nil); e != nil; e = h.Loop.Next(ctx, nil) {
		switch e.(type) {
		case agent.MoveResult:
			return
		case agent.GuestsObserved:
			t.Fatal("the daemon polled the other instance before it reported the migrator's exit")
		}
	}
	t.Fatal("the migrator's exit was not reported")
}

// While the guest's redundant partner is down, the guest must not move. A drain retries its move when the partner is
// back. A user's move is refused with the reason and not retried.
func TestPartnerBlockRetriesOnlyAutomaticMoves(t *testing.T) {
	for role, want := range map[string]plan.Outcome{
		replicated.RoleHost: plan.Failed,
		"ENGINEER":          plan.Refused,
	} {
		h := newTestHost(t)
		h.MayStop = func(context.Context, replicated.Move) error { return errors.New("its partner main2 is in test") }
		h.runs(t, `read config
sleep 0.1
echo '{"phase":"about-to-stop"}'
read answer
echo '{"result":{"outcome":"refused","reason":"its partner main2 is in test"}}'
`)
		if err := h.runMigrator(t.Context(),
			replicated.Move{ID: "m", Guest: "g", BudgetMs: 1000, By: replicated.Requester{Role: role}}, source,
			migratorapi.SourceConfig{}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		var result agent.MoveResult
		for e := h.Loop.Next(ctx, nil); e != nil && result.Move == ""; e = h.Loop.Next(ctx, nil) {
			result, _ = e.(agent.MoveResult)
		}
		if result.Outcome != want || result.Why != "its partner main2 is in test" {
			t.Errorf("requested by %s: %+v; want %s, with the partner's name", role, result, want)
		}
	}
}
