package migrator

import (
	"context"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/move"
)

// standby is a bench whose move begins as a standby.
type standby struct {
	*bench
	reports chan migratorapi.StandbyReport
	asked   atomic.Int32 // requests to stop the guest
	first   atomic.Pointer[migratorapi.Pass]
}

func newStandby(t *testing.T) *standby {
	s := &standby{bench: newBench(t), reports: make(chan migratorapi.StandbyReport, 1000)}
	s.source.Standby, s.destination.Standby, s.moves, s.src.hot = true, true, make(chan move.Order, 1), 20
	s.ask = func(context.Context) error { s.asked.Add(1); return nil }
	s.onEvent = func(_ string, e migratorapi.Event) {
		if e.Standby != nil {
			s.reports <- *e.Standby
		}
		s.first.CompareAndSwap(nil, e.Pass)
	}
	return s
}

// until waits for a report that ok accepts.
func (s *standby) until(what string, ok func(migratorapi.StandbyReport) bool) {
	s.t.Helper()
	for limit := time.After(30 * time.Second); ; {
		select {
		case r := <-s.reports:
			if ok(r) {
				return
			}
		case r := <-s.results[0]:
			s.t.Fatalf("the standby ended with %+v; want it %s", r, what)
		case <-limit:
			s.t.Fatalf("the standby did not become %s", what)
		}
	}
}

func (s *standby) warm() {
	s.t.Helper()
	s.until("warm", func(r migratorapi.StandbyReport) bool { return r.Warm })
}

func (s *standby) order(change func(*migratorapi.SourceConfig)) {
	c := s.source
	c.BudgetMs, c.TimeoutS = 5000, 0
	if change != nil {
		change(&c)
	}
	s.moves <- move.Order{Config: c, At: time.Now()}
}

func (s *standby) moved() migratorapi.Result {
	s.t.Helper()
	src, dst := s.result(0), s.result(1)
	if src.Outcome != migratorapi.Moved || dst.Outcome != migratorapi.Moved || !src.DigestEqual {
		s.t.Fatalf("source %+v, destination %+v; want moved", src, dst)
	}
	s.guest("dst")
	if !maps.Equal(s.src.image(), s.dst.image()) {
		s.t.Error("the destination's memory is not the source's")
	}
	return src
}

func (s *standby) untouched() {
	s.t.Helper()
	if _, stops := s.src.is(); stops != 0 || s.asked.Load() != 0 || s.committed() {
		s.t.Errorf("%d stops, %d requests to stop, committed %t; want none", stops, s.asked.Load(), s.committed())
	}
	s.guest("src")
}

// Neither the source's time limit nor a budget that no move could meet ends a standby.
func TestStandbyWaitsForItsCommand(t *testing.T) {
	s := newStandby(t)
	s.source.TimeoutS, s.source.BudgetMs = 1, 51
	s.begin()
	reports := 0
	s.until("copied", func(r migratorapi.StandbyReport) bool {
		if r.Warm {
			t.Errorf("report %+v; want not warm, because the budget is too small", r)
		}
		reports++
		return r.CopiedPercent == 100 && reports > 1
	})
	s.untouched()
	ordered := time.Now()
	s.order(nil)
	if r := s.moved(); r.BudgetMs != 5000 || r.TotalS > time.Since(ordered).Seconds() || s.asked.Load() == 0 {
		t.Errorf("result %+v after %d requests to stop; want the command's budget, the time since the command "+
			"and a request", r, s.asked.Load())
	} else if p := s.first.Load(); !r.Standby || p.Number != 1 || p.LinkBytes > r.LinkBytes {
		t.Errorf("the first pass is %+v; want pass 1, with at most the move's %d bytes", p, r.LinkBytes)
	}
}

func TestStandbyMovesDuringItsFirstCopy(t *testing.T) {
	s := newStandby(t)
	s.order(nil)
	s.begin()
	s.moved()
}

func TestStandbyDestinationAcceptsAnOrdinarySource(t *testing.T) {
	s := newStandby(t)
	s.source.Standby = false
	s.begin()
	s.moved()
}

func TestStandbyRejectsABadCommand(t *testing.T) {
	for want, change := range map[string]func(*migratorapi.SourceConfig){
		"this is the standby of move": func(c *migratorapi.SourceConfig) { c.Move = "other" },
		"budget":                      func(c *migratorapi.SourceConfig) { c.BudgetMs = 51 },
	} {
		s := newStandby(t)
		s.order(change)
		s.begin()
		if r := s.result(0); !strings.Contains(r.Reason, want) {
			t.Errorf("result %+v; want a reason with %q", r, want)
		}
		s.untouched()
	}
}

func TestGuestPausedDuringAStandbyKeepsItsDisks(t *testing.T) {
	s := newStandby(t)
	s.begin()
	s.warm()
	_, err := s.src.execute("stop", nil)
	must(t, err)
	if r := s.result(0); r.Outcome != migratorapi.Failed || !strings.Contains(r.Reason, "paused from outside") {
		t.Errorf("result %+v; want failed, because the guest was paused", r)
	}
	s.result(1)
	s.guest("")
	_, err = s.src.execute("cont", nil)
	must(t, err)
	s.src.mu.Lock()
	defer s.src.mu.Unlock()
	if s.src.released {
		t.Error("QEMU gave up the guest's disks")
	}
}

func TestSpeedStandbyNoticesASilentPeer(t *testing.T) {
	s := newStandby(t)
	s.destination.TimeoutS = 1
	s.begin()
	s.warm()
	s.valve.Shut()
	shut := time.Now()
	src, dst := s.result(0), s.result(1)
	if took := time.Since(shut); took > 12*time.Second || !strings.Contains(src.Reason, "has not answered") ||
		!strings.Contains(dst.Reason, "has sent nothing") {
		t.Errorf("after %s: source %+v, destination %+v; want both to notice the silence", took, src, dst)
	}
	s.untouched()
}
