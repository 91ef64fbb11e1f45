package move

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"

	"golang.org/x/sys/unix"
)

const (
	// reportInterval is the time between two reports of a standby.
	reportInterval = time.Second
	// silenceTimeout is how long a resting standby waits for the answer to a PING, and its destination for any data.
	silenceTimeout = 5 * time.Second
)

// standBy keeps the destination's copy of the memory up to date until the daemon commands the move. It returns false if
// the standby has ended instead. Nothing that it calls can stop the guest.
func (s *source) standBy(ctx context.Context, guest StandbySource) (moves bool) {
	watching, endWatch := context.WithCancel(ctx)
	watched := make(chan error, 1)
	go func() { watched <- guest.Watch(watching) }()
	order, err := s.awaitOrder(ctx, watched)
	endWatch()
	if err == nil {
		err = <-watched
	}
	if err == nil {
		err = s.wake(order)
	}
	s.abandonOn(err)
	return err == nil
}

// awaitOrder reports on the standby until the daemon commands the move or something fails.
func (s *source) awaitOrder(ctx context.Context, watched <-chan error) (Order, error) {
	ticker := time.NewTicker(reportInterval)
	defer ticker.Stop()
	used := s.usage()
	for {
		select {
		case order := <-s.daemon.Move:
			return order, nil
		case <-ticker.C:
			if err := s.checkSilence(); err != nil {
				return Order{}, err
			}
			used = s.reportStandby(used)
		case err := <-watched:
			if err == nil {
				err = context.Cause(ctx)
			}
			return Order{}, err
		case e := <-s.reader.ended:
			return Order{}, e.early()
		case f := <-s.remote.frames:
			return Order{}, unexpected(f)
		case err := <-s.remote.Failure():
			return Order{}, s.remote.linkError(err)
		case err := <-s.remote.broken:
			return Order{}, s.remote.linkError(err)
		}
	}
}

// checkSilence returns an error if the destination has stopped answering. A resting standby writes too little to fill a
// socket's buffer, so its writes would not time out. During the first copy, a PING may wait behind many pages.
func (s *source) checkSilence() error {
	limit := link.WriteTimeout
	if s.reader.rest.assessed.Load() != nil {
		limit = silenceTimeout
	}
	if s.remote.Lag(time.Now()) > limit && !s.remote.allocatedWithin(limit) {
		return link.Broken(fmt.Errorf("the destination has not answered for %s; check its host and the LANs", limit))
	}
	return nil
}

// wake turns the standby into the move that the daemon has commanded.
func (s *source) wake(order Order) error {
	c := order.Config
	if c.Move != s.cfg.Move {
		return fmt.Errorf("the command is for move %q, but this is the standby of move %q", c.Move, s.cfg.Move)
	}
	if err := c.Defaults(); err != nil {
		return err
	}
	s.cfg.BudgetMs, s.cfg.MarginMs, s.cfg.ResumeLatencyMs = c.BudgetMs, c.MarginMs, c.ResumeLatencyMs
	s.cfg.FixedMs, s.cfg.DevicesMs, s.cfg.TimeoutS = c.FixedMs, c.DevicesMs, c.TimeoutS
	s.cfg.PassIntervalMs, s.cfg.CommitAgain, s.cfg.PauseAt = c.PassIntervalMs, c.CommitAgain, c.PauseAt
	s.result.BudgetMs, s.result.FixedMs, s.result.DevicesMs = c.BudgetMs, c.FixedMs, c.DevicesMs
	s.began, s.before = order.At, totals{s.remote.traffic(), max(1, s.reader.passes.Load()) - 1}
	s.reserveResumeLatency()
	if err := errors.Join(s.checkBudget(), s.stillRuns()); err != nil {
		return err
	}
	if err := s.remote.Control(link.Frame{Type: link.Move}); err != nil {
		return s.remote.linkError(link.Broken(err))
	}
	s.phase(migratorapi.Streaming)
	s.reader.rest.wake(s.cfg, s.began)
	return nil
}

// usage is what the migrator has consumed until a point in time.
type usage struct {
	at        time.Time
	cpu       time.Duration
	linkBytes int64
}

func (s *source) usage() usage {
	var r unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &r) // fails only for an invalid argument
	return usage{time.Now(), time.Duration(r.Utime.Nano() + r.Stime.Nano()), s.remote.traffic()}
}

// reportStandby reports the standby's state and its cost since the last report, and returns the present usage.
func (s *source) reportStandby(last usage) usage {
	now, report := s.usage(), s.reader.standbyReport()
	elapsed := now.at.Sub(last.at).Seconds()
	report.LinkBytesPerS = float64(now.linkBytes-last.linkBytes) / elapsed
	report.CPUPercent = 100 * (now.cpu - last.cpu).Seconds() / elapsed
	s.daemon.Report(migratorapi.Event{
		Phase:   migratorapi.Streaming,
		AtMs:    migratorapi.Ms(time.Since(s.began)),
		Standby: &report,
	})
	return now
}
