package moves

import (
	"context"
	"errors"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

// keepsStandby is a migrator that reports a warm standby, and asks to stop the guest after the command "move".
const keepsStandby = `read config
echo '{"phase":"stream","standby":{"warm":true,"copied_percent":100,"move_ms":70}}'
echo '{"unreachable":"LAN B"}'
read command
case $command in
*'"move"'*'"budget_ms":700'*) echo '{"phase":"` + string(migratorapi.AskingStop) + `"}'; read command;;
*) echo '{"result":{"outcome":"refused","reason":"aborted"}}';;
esac
`

var testStandby = replicated.Move{ID: "g-2", Guest: "g", BudgetMs: 700, Standby: true}

// newStandbyHost returns the source of testStandby, once that has reported.
func newStandbyHost(t *testing.T) *Host {
	h := newTestHost(t)
	h.runs(t, keepsStandby)
	if err := h.runMigrator(t.Context(), testStandby, source, migratorapi.SourceConfig{Standby: true}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.migrators.get(testStandby.ID).End)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for wait := h.Loop.NewWait(); len(standbysOf(h)) == 0; {
		if !wait(ctx, 5*time.Millisecond) {
			t.Fatal("the host does not report its standby")
		}
	}
	return h
}

func standbysOf(h *Host) map[string]api.StandbyReport {
	var r api.HostReport
	h.Report(&r)
	return r.Standbys
}

// posted returns the next event of type E that h posts to its agent.
func posted[E agent.Event](t *testing.T, h *Host) (e E) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for next := h.Loop.Next(ctx, nil); next != nil; next = h.Loop.Next(ctx, nil) {
		if e, ok := next.(E); ok {
			return e
		}
	}
	t.Fatalf("the host has posted no %T", e)
	return e
}

func TestAStandbyThatEndsIsAFailureAndNoMove(t *testing.T) {
	h := newStandbyHost(t)
	if r := standbysOf(h)["g"]; r.ID != "g-2" || !r.Warm || r.MoveMs != 70 {
		t.Errorf("report = %+v; want the warm standby g-2", r)
	}
	h.AbortMove(t.Context(), agent.AbortMove{Move: "g-2"})
	if r := posted[agent.MoveResult](t, h); r.Outcome != plan.Failed || r.Committed {
		t.Errorf("result = %+v; want failed", r)
	}
	lines, _, stop := h.Progress.watch("g-2")
	defer stop()
	if len(lines) > 0 || len(standbysOf(h)) > 0 {
		t.Errorf("progress = %+v, standbys = %+v; want neither", lines, standbysOf(h))
	}
}

func TestAMoveTakesTheProcessOfItsStandbyOver(t *testing.T) {
	h := newStandbyHost(t)
	m, checked := testStandby, make(chan replicated.Move, 1)
	m.Reason = "only the move has a reason"
	h.MayStop = func(_ context.Context, m replicated.Move) error { checked <- m; return nil }
	h.setMove(m)
	h.RunMove(t.Context(), agent.RunMove{Move: m, Epoch: 1, TakesOver: true})
	posted[agent.MoveAsksToStop](t, h)
	if got := <-checked; got.Reason != m.Reason || len(standbysOf(h)) > 0 {
		t.Errorf("checked %+v, standbys = %+v; want the move, and no standby", got, standbysOf(h))
	}
}

func TestAMoveFailsIfItsStandbyHasNoProcess(t *testing.T) {
	h := newTestHost(t)
	h.RunMove(t.Context(), agent.RunMove{Move: testStandby, Epoch: 1, TakesOver: true})
	if r := posted[agent.MoveResult](t, h); r.Outcome != plan.Failed || h.migrators.get("g-2") != nil {
		t.Errorf("result = %+v; want failed, without a new process", r)
	}
	if h.setMove(testStandby); h.ConfirmDestination(t.Context(), "g-2") {
		t.Error("ConfirmDestination() = true without a process; want false")
	}
}

func TestBeginIsRepeatedOnlyForAChangeOfTheStandby(t *testing.T) {
	standbyOn := func(host string) map[string]replicated.Move {
		return map[string]replicated.Move{"g": {ID: "g-2", Guest: "g", To: host, Epoch: 2}}
	}
	for _, tt := range []struct {
		name     string
		guest    replicated.Guest
		standbys map[string]replicated.Move
		want     string // "" for a refusal
	}{
		{"a standby has begun on the destination", replicated.Guest{Instance: 1, Epoch: 2}, standbyOn("b"), "g-2"},
		{"a standby has begun elsewhere", replicated.Guest{Instance: 1, Epoch: 2}, standbyOn("c"), "g-3"},
		{"the guest has restarted", replicated.Guest{Instance: 2, Epoch: 2}, nil, ""},
		{"another move has failed", replicated.Guest{Instance: 1, Epoch: 2, LastMove: "g-2"}, nil, ""},
	} {
		h := newTestHost(t)
		was := replicated.State{Index: 1, Guests: map[string]replicated.Guest{"g": {Instance: 1, Epoch: 1}}}
		h.Loop.Step(agent.StateChanged{State: replicated.State{
			Index: 2, Guests: map[string]replicated.Guest{"g": tt.guest}, Standbys: tt.standbys,
		}})
		stale := &api.Refusal{Code: string(replicated.Stale)}
		h.Submit = func(_ context.Context, c replicated.Command) error {
			if c.BeginMove.Epoch != tt.guest.Epoch {
				return stale
			}
			return nil
		}
		id, err := h.Begin(t.Context(), was,
			replicated.Command{BeginMove: &replicated.BeginMove{ID: "g-2", Guest: "g", To: "b", Epoch: 1}})
		if tt.want == "" && !errors.Is(err, stale) || tt.want != "" && (err != nil || id != tt.want) {
			t.Errorf("%s: Begin() = %q, %v; want %q", tt.name, id, err, tt.want)
		}
	}
}

func TestAStandbyEndsWhenItsEstimatesAreOutdated(t *testing.T) {
	h := newStandbyHost(t)
	check := h.destinationCheck(testStandby, 900)
	if err := check(t.Context()); err == nil {
		t.Error("the destination keeps a standby that has announced an old resume latency; want an error")
	}
	g, now := h.migrators.get(testStandby.ID), h.FixedMs("g", vm.Capabilities{})
	for _, tt := range []struct {
		warm    bool
		fixedMs int
		ends    bool
	}{{false, now + 1, true}, {false, now, false}, {true, now + 1, false}} {
		g.mu.Lock()
		g.standby.report.Warm, g.standby.fixedMs = tt.warm, tt.fixedMs
		g.mu.Unlock()
		if err := h.checkLagging(testStandby); (err != nil) != tt.ends {
			t.Errorf("%+v: checkLagging() = %v", tt, err)
		}
	}
}
