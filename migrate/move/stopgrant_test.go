package move

import (
	"context"
	"errors"
	"testing"
	"time"

	"bumpless/migrate/policy"
)

// The host's lease covers a granted stop only for a limited time. A host whose lease expires kills its guests,
// including a guest that is stopped for a move.
func TestExpiredGrantIsNotUsed(t *testing.T) {
	for look, want := range map[time.Duration]bool{0: true, 2 * LeaseCovers: false} {
		s := moving(&fakeGuest{look: func() { time.Sleep(look) }}, Daemon{})
		s.grant.granted = time.Now()
		if stop, err := s.checkBeforeStop(within(t, 10*time.Second)); stop != want || err != nil {
			t.Errorf("after a mirror check of %v: checkBeforeStop() = %v, %v; want %v", look, stop, err, want)
		}
	}
}

// The daemon's answer may take minutes. A guest that is paused during that time produces no more passes, so only the
// mirror watch can notice the pause.
func TestPauseDuringRequestEndsMove(t *testing.T) {
	asked := make(chan struct{})
	paused := errors.New("it was paused from outside the move")
	s := moving(&fakeGuest{running: func() error {
		select {
		case <-asked:
			return paused
		default:
			return nil
		}
	}}, Daemon{AllowStop: func(ctx context.Context) error {
		close(asked)
		<-ctx.Done()
		return ctx.Err()
	}})
	ctx := within(t, 10*time.Second)
	if stop, err := s.mayStop(ctx, policy.Decision{}); stop || err != nil {
		t.Fatalf("mayStop() = %v, %v; want false, nil before the daemon answers", stop, err)
	}
	defer s.disks.StopWatching()
	select {
	case err := <-s.remote.broken:
		if !errors.Is(err, paused) {
			t.Errorf("the move ends because of %v; want the pause", err)
		}
	case <-ctx.Done():
		t.Error("the move did not notice the paused guest within 10 s")
	}
}
