package move

import (
	"context"
	"errors"
	"testing"
	"time"

	"bumpless/migrate/policy"
)

// What a yes allows is covered by the host's lease for a while; a host whose lease ends
// kills its guests, also one that is stopped for its move.
func TestAGrantThatIsOldAfterTheLastChecksIsAskedForAgain(t *testing.T) {
	for look, want := range map[time.Duration]bool{0: true, 2 * LeaseCovers: false} {
		s := moving(&fakeGuest{look: func() { time.Sleep(look) }}, Daemon{})
		s.grant.granted = time.Now()
		if stop, err := s.checkBeforeStop(within(t, 10*time.Second)); stop != want || err != nil {
			t.Errorf("after a look of %v: checkBeforeStop() = %v, %v; want %v", look, stop, err, want)
		}
	}
}

// The answer may take minutes, and a guest that somebody pauses in them sends no more
// passes: nobody else would notice.
func TestAGuestThatIsPausedWhileTheDaemonIsAskedEndsItsMove(t *testing.T) {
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
		t.Fatalf("mayStop() = %v, %v; want neither, before there is an answer", stop, err)
	}
	defer s.disks.StopWatching()
	select {
	case err := <-s.remote.broken:
		if !errors.Is(err, paused) {
			t.Errorf("the move ends because of %v; want the pause", err)
		}
	case <-ctx.Done():
		t.Error("nobody has noticed it after 10 s")
	}
}
