package move

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/policy"
)

// stopGrant tracks the request for the daemon's permission to stop the guest. The move keeps sending modified pages
// while it waits for the answer. Otherwise those pages would pile up during a slow answer and lengthen the downtime.
type stopGrant struct {
	answer  chan error
	asking  bool
	granted time.Time
}

const (
	// askTimeout limits the wait for the daemon's answer. The daemon may run a site-specific program to decide.
	askTimeout = 2 * time.Minute
	// LeaseCovers is how long the daemon's permission to stop the guest stays valid. If the stop begins within this
	// time, the host's lease lasts even through a stop that uses the entire downtime budget (see StopWithin). That
	// matters because a host kills its guests when its lease expires.
	LeaseCovers = 500 * time.Millisecond
	// grantLasts is the age after which the daemon's permission to stop the guest is requested again. It is shorter
	// than LeaseCovers, to leave time for the last checks of the disks and the link.
	grantLasts = LeaseCovers - 2*lastCheckTimeout

	// respondTimeout is how long the move waits for the connections to respond before it asks the daemon for permission
	// to stop the guest. lastCheckTimeout limits the same wait after the daemon's answer.
	respondTimeout   = 2 * time.Second
	lastCheckTimeout = 100 * time.Millisecond
)

// mayStop reports whether the guest may be stopped now, after the policy has made the decision d. It asks the daemon
// for permission and checks the disks and the link. If it returns false and no error, the move continues to send memory
// and tries again. An error ends the move.
func (s *source) mayStop(ctx context.Context, d policy.Decision) (stop bool, err error) {
	s.result.EstimateMs = migratorapi.Ms(d.Estimate)
	if d.Verdict == policy.Refuse {
		return false, migratorapi.Refuse(errors.New(d.Reason + s.resetHint()))
	}
	if granted, err := s.requestStop(ctx); !granted || err != nil {
		return false, err
	}
	return s.checkBeforeStop(ctx)
}

// resetHint returns the advice to add to a refusal, if earlier moves have raised the estimate of the stop.
func (s *source) resetHint() string {
	if s.cfg.FixedMs <= s.cfg.DevicesMs && s.cfg.ResumeLatencyMs == 0 {
		return ""
	}
	return "; " + migratorapi.ResetHint(s.cfg.Guest)
}

// requestStop reports whether the daemon has allowed the guest to be stopped. It asks the daemon, unless a request is
// already pending or was granted recently.
func (s *source) requestStop(ctx context.Context) (granted bool, err error) {
	if !s.grant.asking && time.Since(s.grant.granted) > grantLasts {
		s.remote.Shrink()
		if err := s.remote.responds(ctx, respondTimeout, 0); err != nil {
			return false, err
		}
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

// checkBeforeStop checks the destination, the link and the local disks a last time before the guest is stopped. These
// checks can be slow, so it finally checks that the daemon's permission to stop has not expired.
func (s *source) checkBeforeStop(ctx context.Context) (stop bool, err error) {
	if err := s.remote.pendingError(); err != nil {
		return false, err
	}
	if err := s.remote.responds(ctx, lastCheckTimeout, 1); err != nil {
		return false, err
	}
	if err := s.checkDisks(ctx); err != nil {
		return false, err
	}
	return time.Since(s.grant.granted) <= LeaseCovers, nil
}

func (s *source) ask(ctx context.Context) {
	s.grant.asking = true
	s.phase(migratorapi.AskingStop)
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
		return migratorapi.Refuse(fmt.Errorf("the stop was not allowed: %w", answer))
	}
	g.granted = time.Now()
	return nil
}
