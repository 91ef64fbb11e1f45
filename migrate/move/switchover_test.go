package move

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/supervise"
)

func TestLateMarkerIsRemoved(t *testing.T) {
	for late, wrong := range map[time.Duration]bool{-time.Hour: false, time.Hour: true} {
		s := &source{cfg: migratorapi.SourceConfig{RunDir: t.TempDir()}}
		err := s.createMarker(time.Now().Add(-late))
		_, missing := os.Lstat(filepath.Join(s.cfg.RunDir, migratorapi.CommittedMarker))
		if (err != nil) != wrong || errors.Is(missing, os.ErrNotExist) != wrong {
			t.Errorf("createMarker(), late by %v, = %v, Lstat(marker) = %v; want the marker removed: %v",
				late, err, missing, wrong)
		}
	}
}

// createMarker must not remove a commit marker file that already exists, whether this move or another one created it.
func TestExistingMarkerIsKept(t *testing.T) {
	s := &source{cfg: migratorapi.SourceConfig{RunDir: t.TempDir()}}
	for _, deadline := range []time.Time{time.Now().Add(time.Hour), {}} {
		err := s.createMarker(deadline)
		if _, missing := os.Lstat(filepath.Join(s.cfg.RunDir, migratorapi.CommittedMarker)); missing != nil {
			t.Errorf("createMarker() = %v, Lstat(marker) = %v; want the marker to exist", err, missing)
		}
	}
}

// After a rollback the guest is running again. The daemon must therefore not kill the migrator if its cleanup
// takes longer than the downtime budget.
func TestCleanupIsNotKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budgetMs, marginMs = 1000, 300
		killed := make(chan time.Duration, 1)
		began := time.Now()
		timer := supervise.NewStopTimer(budgetMs, marginMs, func() { killed <- time.Since(began) }, func() {})
		s := moving(&fakeGuest{closing: func() { time.Sleep(marginMs * 3 / 2 * time.Millisecond) }},
			Daemon{Report: timer.Observe})

		s.phase(migratorapi.Stopped)
		time.Sleep((budgetMs - marginMs) * time.Millisecond)
		s.rollback(began, context.DeadlineExceeded)
		s.close()
		timer.Observe(migratorapi.Event{Result: &s.result})

		select {
		case after := <-killed:
			t.Errorf("the migrator was killed %v after STOP, although the guest resumed after %.0f ms", after,
				s.result.StopMs)
		default:
		}
		if s.result.Outcome != migratorapi.RolledBack || s.result.StopMs > budgetMs {
			t.Errorf("%+v; want rolled back", s.result)
		}
	})
}

// The daemon retries a move only if a LAN failed. After any other failure, a retry would fail again or be unwanted.
func TestOnlyLANFailureAllowsRetry(t *testing.T) {
	reset := link.Broken(errors.New("connection reset"))
	other := errors.New("the mirror of disk d0 has ended")
	for name, c := range map[string]struct {
		frame  link.Frame // frame that the destination sent before the failure
		broken error      // link error before the failure
		why    error
		want   bool
	}{
		"a connection breaks": {link.Frame{}, nil, reset, true},
		"a connection breaks at the destination": {link.Frame{Type: link.Abort, Count: link.LinkBroke,
			Body: []byte("EOF")}, nil, reset, true},
		"the destination gave up": {link.Frame{Type: link.Abort, Body: []byte("out of memory")}, nil,
			reset, false},
		"the destination sends an unexpected frame": {link.Frame{Type: link.Ready}, nil, reset, false},
		"a mirror ends": {link.Frame{}, nil, other, false},
		"a mirror ends since its connection broke": {link.Frame{}, reset, other, true},
	} {
		s := moving(&fakeGuest{}, Daemon{})
		if c.frame.Type > 0 {
			s.remote.frames <- c.frame
		}
		if c.broken != nil {
			s.remote.fail(c.broken)
		}
		if s.abandonOn(s.remote.rootCause(c.why)); s.result.LinkBroke != c.want ||
			s.result.Outcome != migratorapi.Failed {
			t.Errorf("%s: %+v; want failed with LinkBroke = %v", name, s.result, c.want)
		}
	}
}
