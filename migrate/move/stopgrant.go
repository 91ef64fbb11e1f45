package move

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/policy"
)

// stopGrant tracks the daemon's permission to stop the guest. Passes continue while the request is pending. Otherwise
// the pages that the guest writes until a late answer would have to be sent while the guest is stopped.
type stopGrant struct {
	answer  chan error
	asking  bool
	granted time.Time
}

const (
	// askTimeout limits the wait for the daemon's answer. The daemon may run a site-specific program to decide.
	askTimeout = 2 * time.Minute
	// LeaseCovers is how long after a grant the host's lease still covers a stop that lasts the entire budget (see
	// StopWithin). A host kills its guests when its lease expires.
	LeaseCovers = 500 * time.Millisecond
	// grantLasts is how long a grant can be used. It leaves time for the last checks before the stop.
	grantLasts = LeaseCovers - 2*lastCheckTimeout

	// catchUpTimeout is how long the mirrors and the link get to become ready before the daemon is asked for the stop.
	// lastCheckTimeout is how long they get afterwards, while the grant is valid.
	catchUpTimeout   = 2 * time.Second
	lastCheckTimeout = 100 * time.Millisecond
	// When the guest is stopped, the mirrors' backlog may take 1/mirrorShare of the budget to send. A backlog of
	// mirrorLeft bytes is always allowed, even if the link has not been measured.
	mirrorShare = 8
	mirrorLeft  = 256 << 10
)

// mayStop acts on the policy's decision. It asks the daemon for permission and checks the disks and the link. It
// returns false and no error if another pass is needed first. An error ends the move.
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

// requestStop reports whether the daemon has allowed the stop. It sends a request unless one is pending or granted.
func (s *source) requestStop(ctx context.Context) (granted bool, err error) {
	if !s.grant.asking && time.Since(s.grant.granted) > grantLasts {
		s.remote.Shrink()
		if err := s.remote.responds(ctx, catchUpTimeout, 0); err != nil {
			return false, err
		}
		if err := s.mirrorsCatchUp(ctx, catchUpTimeout); err != nil {
			return false, err
		}
		s.disks.Watch() // resume the checks, because the daemon may take long to answer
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

// checkBeforeStop checks the destination, the disks and the link once more. It then checks that the grant is still
// valid, because the hypervisor may have answered slowly.
func (s *source) checkBeforeStop(ctx context.Context) (stop bool, err error) {
	if err := s.remote.pendingError(); err != nil {
		return false, err
	}
	if err := s.mirrorsCatchUp(ctx, lastCheckTimeout); err != nil {
		return false, err
	}
	if err := s.remote.responds(ctx, lastCheckTimeout, 1); err != nil {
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
		within, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		err := s.daemon.AllowStop(within)
		if ctx.Err() == nil { // otherwise the move has already ended with its own reason
			s.grant.answer <- err
		}
	}()
}

// take records the daemon's answer. A denial ends the move before the guest is stopped.
func (g *stopGrant) take(answer error) error {
	g.asking = false
	if answer != nil {
		return gatewayapi.Refuse(fmt.Errorf("the stop was not allowed: %w", answer))
	}
	g.granted = time.Now()
	return nil
}
