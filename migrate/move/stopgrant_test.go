package move

import (
	"context"
	"errors"
	"testing"
	"time"

	"bumpless/migrate/policy"
)

// The daemon's permission to stop the guest must not be used once it is too old. The host's lease could then expire
// during the stop, and a host without a lease kills its guests.
func TestExpiredGrantIsNotUsed(t *testing.T) {
	for look, want := range map[time.Duration]bool{0: true, 2 * LeaseCovers: false} {
		s := moving(&fakeGuest{look: func() { time.Sleep(look) }}, Daemon{})
		s.grant.granted = time.Now()
		if stop, err := s.checkBeforeStop(within(t, 10*time.Second)); stop != want || err != nil {
			t.Errorf("after a mirror check of %v: checkBeforeStop() = %v, %v; want %v", look, stop, err, want)
		}
	}
}

// The move must fail if another client pauses the guest while the move waits, possibly for minutes, for the daemon's
// permission to stop it. A paused guest produces no more migration data, so only the periodic check of the disk mirrors
// can notice the pause.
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
