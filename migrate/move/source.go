package move

import (
	"context"
	"fmt"
	"sync"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/policy"
	"bumpless/migrate/timeout"
)

// source is the state of one move at the source host.
type source struct {
	cfg    migratorapi.SourceConfig
	guest  Source
	daemon Daemon
	policy policy.Policy
	began  time.Time // start of the move, or of the standby until the move is commanded
	before totals    // what the standby had done until then

	remote  remote
	reader  *reader
	reading sync.WaitGroup
	grant   stopGrant
	result  migratorapi.Result
}

// totals counts the work of a migrator.
type totals struct {
	linkBytes int64
	passes    uint32
}

// Timeouts for single steps. Each is far above the longest time observed.
const (
	prepareTimeout = 60 * time.Second // for everything before the first page
	dialTimeout    = 10 * time.Second // for the first message from a connected peer
	runningTimeout = 5 * time.Second  // for the destination to confirm that the committed guest runs
)

// RunSource moves the guest to the destination and returns once the outcome is known. It returns an error only for an
// invalid configuration; all other failures are in Result.Outcome. scanner is a scanner of the guest's memory that was
// started before the move, or nil.
func RunSource(
	ctx context.Context, cfg migratorapi.SourceConfig, guest Source, scanner *memory.Scanner, daemon Daemon,
) (migratorapi.Result, error) {
	if err := cfg.Defaults(); err != nil {
		return migratorapi.Result{}, fmt.Errorf("move %s: %w", cfg.Move, err)
	}
	standby, stands := guest.(StandbySource)
	if cfg.Standby {
		if !stands {
			return migratorapi.Result{}, fmt.Errorf("move %s: the guest's hypervisor cannot keep a standby", cfg.Move)
		}
		cfg.Policy = policy.ForStandby
	}
	p, err := policy.New(cfg.Policy)
	if err != nil {
		return migratorapi.Result{}, fmt.Errorf("move %s: %w", cfg.Move, err)
	}
	s := newSource(cfg, guest, daemon, p)
	s.reader.scanner = scanner
	defer s.close()
	if cfg.Standby {
		s.reader.rest.guest, s.reader.rest.woken = standby, make(chan struct{})
		s.reader.rest.fixed = time.Duration(cfg.FixedMs) * time.Millisecond
		if !s.start(ctx, standby.BeginStandby) || !s.standBy(ctx, standby) {
			return s.result, nil
		}
	}
	ctx, cancel := timeout.After(ctx, time.Duration(s.cfg.TimeoutS)*time.Second,
		"the move's time of %d s (move.timeout_s)", s.cfg.TimeoutS)
	defer cancel()
	if (cfg.Standby || s.start(ctx, guest.Begin)) && s.stream(ctx) {
		s.switchover(ctx)
	}
	return s.result, nil
}

func newSource(cfg migratorapi.SourceConfig, guest Source, daemon Daemon, p policy.Policy) *source {
	s := &source{
		cfg:    cfg,
		guest:  guest,
		daemon: daemon,
		policy: p,
		began:  time.Now(),
		grant:  stopGrant{answer: make(chan error, 1)},
		remote: remote{frames: make(chan link.Frame, 16), broken: make(chan error, 1)},
		result: migratorapi.Result{
			Policy:    cfg.Policy,
			Standby:   cfg.Standby,
			BudgetMs:  cfg.BudgetMs,
			FixedMs:   cfg.FixedMs,
			DevicesMs: cfg.DevicesMs,
		},
	}
	s.reader = newReader(p, &s.remote, s.began, daemon.Report)
	s.reader.measurements = daemon.Measurements
	return s
}

// start prepares the move and starts sending the guest's memory in the background. It returns false if the move has
// failed. begin starts the hypervisor's migration.
func (s *source) start(ctx context.Context, begin func(context.Context) (Stream, error)) (ok bool) {
	if err := s.prepare(ctx, begin); err != nil {
		s.finish(migratorapi.Failed, err)
		return false
	}
	s.phase(migratorapi.Streaming)
	// Start measuring the link's rate now instead of at the first tick. On a fast link, a small guest's memory would
	// otherwise be sent before the first measurement is complete.
	s.remote.rate.Sample(time.Now(), s.remote.meter.Sent.Load()-s.remote.Unsent(), false)
	s.reader.cfg = s.cfg
	s.reading.Go(s.reader.run)
	go s.remote.measureRate(ctx, s.reader.hurry, s.reader.saturates)
	go s.remote.watchLANs(s.reader.hurry)
	s.remote.Ping(s.reader.rest.woken, s.reader.hurry)
	return true
}

// prepare connects to the destination and starts the hypervisor's migration. The guest is not affected until the
// destination has accepted the move.
func (s *source) prepare(ctx context.Context, begin func(context.Context) (Stream, error)) error {
	s.phase(migratorapi.Connecting)
	within, cancel := timeout.After(ctx, prepareTimeout, "the %s to prepare a move", prepareTimeout)
	defer cancel()
	if err := s.guest.Check(within); err != nil {
		return err
	}
	if err := s.reader.findMemory(s.guest); err != nil {
		return err
	}
	if err := s.connectAndConfigure(within); err != nil {
		return err
	}
	if s.remote.seeded {
		if err := s.remote.probeRate(); err != nil {
			return s.remote.linkError(err)
		}
	}
	var err error
	if s.reader.flash, err = watchFlash(s.cfg.Flash); err != nil { // go on: a guest must be able to leave a failing disk
		s.daemon.Report(migratorapi.Event{
			Phase:      migratorapi.Connecting,
			AtMs:       migratorapi.Ms(time.Since(s.began)),
			FlashError: err.Error(),
		})
	}
	s.reader.stream, err = begin(within)
	return err
}

// connectAndConfigure connects to the destination and configures the hypervisor. It does both concurrently to save
// time, because each takes about as long as the other.
func (s *source) connectAndConfigure(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	configured := make(chan error, 1)
	go func() { configured <- s.guest.Configure(ctx, s.hypervisorWaits()) }()
	if err := s.connect(ctx); err != nil {
		cancel()
		<-configured // the hypervisor must not be used until Configure has returned
		return err
	}
	return <-configured
}

// stream supervises the transfer of the running guest's memory until the guest may be stopped. It returns false if the
// move was aborted.
func (s *source) stream(ctx context.Context) (stop bool) {
	ticker := time.NewTicker(runningPoll)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if err := s.stillRuns(); err != nil {
				s.abandonOn(err)
				return false
			}
		case d := <-s.reader.decided:
			stop, err := s.mayStop(ctx, d)
			if stop || err != nil {
				s.abandonOn(err)
				return stop
			}
			s.reader.another <- struct{}{}
		case err := <-s.grant.answer:
			if err := s.grant.take(err); err != nil {
				s.abandonOn(err)
				return false
			}
		case e := <-s.reader.ended:
			s.abandonOn(e.early())
			return false
		case f := <-s.remote.frames:
			s.abandonOn(unexpected(f))
			return false
		case err := <-s.remote.Failure():
			s.abandonOn(s.remote.linkError(err))
			return false
		case err := <-s.remote.broken:
			s.abandonOn(s.remote.linkError(err))
			return false
		case <-ctx.Done():
			s.abandonOn(context.Cause(ctx))
			return false
		}
	}
}

// abandonOn aborts a move that has not stopped the guest. It does nothing if reason is nil.
func (s *source) abandonOn(reason error) {
	if reason == nil {
		return
	}
	s.remote.Abort()
	if err := s.guest.Cancel(); err != nil {
		reason = fmt.Errorf("%w; %w", reason, err)
	}
	s.finish(migratorapi.Failed, reason)
}

// finish fills in the move's result. err is the reason for a failure, or nil.
func (s *source) finish(o migratorapi.Outcome, err error) {
	if o == migratorapi.Failed && migratorapi.IsRefusal(err) {
		o = migratorapi.Refused
	}
	s.result.Outcome = o
	if err != nil {
		s.result.Reason = err.Error()
	}
	s.result.LinkBroke = o == migratorapi.Failed && len(s.cfg.Addresses) > 1 && link.IsBroken(err)
	s.result.TotalS = time.Since(s.began).Seconds()
	s.result.LinkBytes = s.remote.traffic() - s.before.linkBytes
	if passes := s.reader.passes.Load(); passes > 0 {
		s.result.Passes = passes - s.before.passes
		s.result.RAMBytes, s.result.ReadBytes = s.reader.ram, s.reader.table.ReadBytes()
	}
}

func (s *source) phase(p migratorapi.Phase) {
	s.daemon.Report(migratorapi.Event{Phase: p, AtMs: migratorapi.Ms(time.Since(s.began))})
}

// close stops the move's goroutines and releases its resources. The outcome must already be decided.
func (s *source) close() {
	s.reader.readToEnd()
	if s.reader.passes.Load() > 0 {
		s.reader.table.Close()
	}
	s.remote.pace.Close()
	if s.remote.Sender != nil {
		s.remote.Abort()
	}
	if s.reader.stream != nil {
		s.reader.stream.Close()
	}
	s.reading.Wait()
	s.reader.flash.close()
	s.reader.scanner.Discard() // in case the reader never used it
	s.guest.Close()
}
