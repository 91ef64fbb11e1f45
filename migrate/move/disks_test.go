package move

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestOutsidePauseIsNoticed(t *testing.T) {
	paused := errors.New("it was paused from outside the move")
	if err := moving(&fakeGuest{running: func() error { return paused }}, Daemon{}).stillRuns(); err != paused {
		t.Errorf("stillRuns() = %v; want %v", err, paused)
	}
}

// QEMU's `stop` command would wait for the writes, beyond the downtime budget.
func TestGuestIsNotStoppedWhileItsWritesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := moving(&fakeGuest{}, Daemon{Disks: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }})
		s.grant.granted = time.Now()
		if stop, err := s.checkBeforeStop(t.Context()); stop || err == nil {
			t.Errorf("checkBeforeStop() = %v, %v; want false and an error", stop, err)
		}
	})
}

func TestDisksAreReleasedOnlyIfTheReplicaHasEveryWrite(t *testing.T) {
	for _, answer := range []error{nil, errors.New("the replica is lost")} {
		guest := &fakeGuest{}
		s := moving(guest, Daemon{Disks: func(context.Context) error { return answer }})
		if err := s.releaseDisks(t.Context(), time.Now()); !errors.Is(err, answer) || guest.released != (answer == nil) {
			t.Errorf("after the answer %v: releaseDisks() = %v, released: %v", answer, err, guest.released)
		}
	}
}
