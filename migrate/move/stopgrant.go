package move

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/policy"
)

// stopGrant is the daemon's permission to stop the guest. Passes go on while the daemon is
// asked, since what the guest writes until a late answer would be sent with the guest
// stopped.
type stopGrant struct {
	answer  chan error
	asking  bool
	granted time.Time
}

const (
	askWait = 2 * time.Minute // for the answer: it may run a program of the site's
	// LeaseCovers is how long after a grant the host's lease still covers a stop of the
	// whole budget (core: StopWithin). A host whose lease ends kills its guests.
	LeaseCovers = 500 * time.Millisecond
	// grantLasts is how long a grant can be used: the last checks come after it.
	grantLasts = LeaseCovers - 2*lastCheckWait

	// catchUpWait is for the mirrors and the link to be ready for the stop, before the daemon
	// is asked; lastCheckWait after it, within the time of its grant.
	catchUpWait   = 2 * time.Second
	lastCheckWait = 100 * time.Millisecond
	// What the mirrors have still to send when the guest is stopped may take this
	// part of the budget, or is this little where the link was not measured.
	mirrorShare = 8
	mirrorLeft  = 256 << 10
)

// mayStop takes the policy's decision, asks the daemon, and checks disks and link. false
// without an error: another pass is due first. An error ends the move.
func (s *source) mayStop(ctx context.Context, d policy.Decision) (stop bool, err error) {
	s.result.EstimateMs = gatewayapi.Ms(d.Estimate)
	if d.Verdict == policy.Refuse {
		return false, gatewayapi.Refuse(errors.New(d.Reason))
	}
	if granted, err := s.requestStop(ctx); !granted || err != nil {
		return false, err
	}
	return s.checkBeforeStop(ctx)
}

// requestStop tells whether the daemon has allowed the stop, and asks if nobody has.
func (s *source) requestStop(ctx context.Context) (granted bool, err error) {
	if !s.grant.asking && time.Since(s.grant.granted) > grantLasts {
		s.remote.Shrink()
		if err := s.remote.responds(ctx, catchUpWait, 0); err != nil {
			return false, err
		}
		if err := s.mirrorsCatchUp(ctx, catchUpWait); err != nil {
			return false, err
		}
		s.disks.Watch() // the answer may take long
		s.ask(ctx)
	}
	if !s.grant.asking {
		return true, nil
	}
	timer := time.NewTimer(policy.AskPatience)
	defer timer.Stop()
	select {
	case err := <-s.grant.answer:
		err = s.grant.take(err)
		return err == nil, err
	case <-timer.C:
		return false, nil
	}
}

// checkBeforeStop checks the destination, the disks and the link once more, and then that the
// grant has not expired meanwhile: the hypervisor may have been slow.
func (s *source) checkBeforeStop(ctx context.Context) (stop bool, err error) {
	if err := s.remote.pendingError(); err != nil {
		return false, err
	}
	if err := s.mirrorsCatchUp(ctx, lastCheckWait); err != nil {
		return false, err
	}
	if err := s.remote.responds(ctx, lastCheckWait, 1); err != nil {
		return false, err
	}
	return time.Since(s.grant.granted) <= LeaseCovers, nil
}

// mirrorsCatchUp waits until the mirrors have little left to send.
func (s *source) mirrorsCatchUp(ctx context.Context, wait time.Duration) error {
	allowed := max(int64(s.remote.bytesPerS()*s.stopLimit().Seconds()/mirrorShare), mirrorLeft)
	if err := s.disks.CatchUp(ctx, wait, allowed); err != nil {
		return s.remote.rootCause(err)
	}
	return nil
}

func (s *source) ask(ctx context.Context) {
	s.grant.asking = true
	s.phase(gatewayapi.AskingStop)
	if s.daemon.AllowStop == nil {
		s.grant.answer <- nil
		return
	}
	go func() {
		within, cancel := context.WithTimeout(ctx, askWait)
		defer cancel()
		err := s.daemon.AllowStop(within)
		if ctx.Err() == nil { // else the move is over, and says why
			s.grant.answer <- err
		}
	}()
}

// take the daemon's answer; a no ends the move before the guest is touched.
func (g *stopGrant) take(answer error) error {
	g.asking = false
	if answer != nil {
		return gatewayapi.Refuse(fmt.Errorf("the stop was not allowed: %w", answer))
	}
	g.granted = time.Now()
	return nil
}
