package move

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/link"
	"bumpless/migrate/supervise"
)

func TestAMarkerThatIsMadeAfterTheDeadlineGoesAgain(t *testing.T) {
	for late, wrong := range map[time.Duration]bool{-time.Hour: false, time.Hour: true} {
		s := &source{cfg: gatewayapi.SourceConfig{RunDir: t.TempDir()}}
		err := s.mark(time.Now().Add(-late))
		_, missing := os.Lstat(filepath.Join(s.cfg.RunDir, gatewayapi.CommittedMarker))
		if (err != nil) != wrong || errors.Is(missing, os.ErrNotExist) != wrong {
			t.Errorf("mark(), late by %v, = %v, and the marker: %v; want it away: %v", late, err, missing, wrong)
		}
	}
}

// The marker of another move, or one's own that was made before, is nobody's to remove.
func TestAMarkerThatIsThereStays(t *testing.T) {
	s := &source{cfg: gatewayapi.SourceConfig{RunDir: t.TempDir()}}
	for _, deadline := range []time.Time{time.Now().Add(time.Hour), {}} {
		err := s.mark(deadline)
		if _, missing := os.Lstat(filepath.Join(s.cfg.RunDir, gatewayapi.CommittedMarker)); missing != nil {
			t.Errorf("mark() = %v, and the marker: %v; want it there", err, missing)
		}
	}
}

// The guest runs on: its disks' mirrors may be removed for as long as that takes.
func TestAStopTimerLeavesAGatewayAloneThatHasRolledBackAndRemovesItsMirrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budgetMs, marginMs = 1000, 300
		killed := make(chan time.Duration, 1)
		began := time.Now()
		timer := supervise.NewStopTimer(budgetMs, marginMs, func() { killed <- time.Since(began) }, func() {})
		s := moving(&fakeGuest{remove: func() { time.Sleep(marginMs * 3 / 2 * time.Millisecond) }}, Daemon{Report: timer.Saw})

		s.phase(gatewayapi.Stopped)
		time.Sleep((budgetMs - marginMs) * time.Millisecond)
		s.rollback(began, context.DeadlineExceeded)
		s.close()
		timer.Saw(gatewayapi.Event{Result: &s.result})

		select {
		case after := <-killed:
			t.Errorf("it was killed %v after STOP, the guest ran on %.0f ms after it; want its result", after, s.result.StopMs)
		default:
		}
		if s.result.Outcome != gatewayapi.RolledBack || s.result.StopMs > budgetMs {
			t.Errorf("%+v; want rolled back", s.result)
		}
	})
}

// Where it was a LAN the daemon orders the move once more: of anything else it would
// fail again, or be what nobody wants any more.
func TestAMoveIsTriedAgainForALANOnly(t *testing.T) {
	reset := link.Broken(errors.New("connection reset"))
	other := errors.New("the mirror of disk d0 has ended")
	for name, c := range map[string]struct {
		said   link.Frame // by the destination, before that
		broken error      // the link has, before that
		why    error
		want   bool
	}{
		"a connection breaks":                      {link.Frame{}, nil, reset, true},
		"a connection breaks at the destination":   {link.Frame{Type: link.Abort, Count: link.LinkBroke, Body: []byte("EOF")}, nil, reset, true},
		"the destination gave up":                  {link.Frame{Type: link.Abort, Body: []byte("out of memory")}, nil, reset, false},
		"the destination says what nobody asked":   {link.Frame{Type: link.Ready}, nil, reset, false},
		"a mirror ends":                            {link.Frame{}, nil, other, false},
		"a mirror ends since its connection broke": {link.Frame{}, reset, other, true},
	} {
		s := moving(&fakeGuest{}, Daemon{})
		if c.said.Type > 0 {
			s.remote.frames <- c.said
		}
		if c.broken != nil {
			s.remote.fail(c.broken)
		}
		if s.abandonOn(s.remote.rootCause(c.why)); s.result.LinkBroke != c.want || s.result.Outcome != gatewayapi.Failed {
			t.Errorf("%s: %+v; want failed, by a LAN: %v", name, s.result, c.want)
		}
	}
}
