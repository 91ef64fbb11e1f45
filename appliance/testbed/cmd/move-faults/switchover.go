package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"bumpless/appliance/testbed/pair"
	"bumpless/appliance/vm"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/supervise"
)

// switchover is the state of one move and its injected fault.
type switchover struct {
	h        *harness
	trial    trial
	row      Row
	from, to string
	incoming uint64 // identifies the guest's new instance on the destination
	dir      string // run directory of the move
	began    time.Time
	killed   atomic.Int64 // Unix time in µs at which the stop timer killed the source migrator, or 0
	resumed  time.Time    // when the harness resumed the guest itself, as a daemon would

	relays  []*relay
	events  chan migratorEvent
	watches map[string]*watcher // by host

	source, destination *pair.Migrator
	daemons             daemons
	arrival             *supervise.Completion
	// closed once the destination migrator has exited and its result is handled
	arrived    chan struct{}
	again      *supervise.CommitRetry         // resends the COMMIT message over the daemons' connection
	answer     atomic.Pointer[commitResponse] // response to the repeated COMMIT, or nil
	heal       []func() error                 // undoes the fault
	unlockDisk func()                         // releases the disk lock of takeDisk, or nil
	loaded     func()                         // called when the destination has loaded the guest; may be nil
}

// migratorEvent is an event from the source or destination migrator.
type migratorEvent struct {
	side string
	migratorapi.Event
}

// Timeouts and durations of a switchover.
const (
	moveTimeout        = time.Minute
	exitTimeout        = 2 * time.Second // for the destination migrator to exit after a successful move
	abortGrace         = time.Second     // time for a migrator to exit before it is killed, as in the daemon
	transientFaultTime = time.Second     // how long a fault lasts in a phase without a deadline
	resumeTimeout      = 2 * time.Second // for resuming a paused guest
)

// switchOver runs one trial and leaves the guest running on one of the two hosts. After an error, the guest's state is
// unknown.
func (h *harness) switchOver(ctx context.Context, t trial, n int, seed uint64) (Row, error) {
	s := &switchover{
		h:       h,
		trial:   t,
		from:    h.At,
		to:      other(h.At),
		dir:     filepath.Join(h.Dir, fmt.Sprint("move", n)),
		events:  make(chan migratorEvent, 10_000),
		watches: map[string]*watcher{},
		arrival: supervise.NewCompletion(),
		arrived: make(chan struct{}),
		row: Row{
			N:        n,
			Seed:     seed,
			Fault:    t.name(),
			Phase:    string(t.phase),
			From:     h.At,
			BudgetMs: h.budgetMs,
			Load:     loadAverage(),
		},
	}
	s.again = supervise.NewCommitRetry(s.sendCommitAgain)
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	err := s.run(ctx)
	err = errors.Join(err, s.cleanUp())
	if err != nil {
		return s.row, err
	}
	if err := s.check(); err != nil {
		return s.row, err
	}
	s.row.evaluate()
	return s.row, nil
}

func (s *switchover) run(ctx context.Context) error {
	if err := s.begin(ctx); err != nil {
		return err
	}
	if err := s.follow(ctx); err != nil {
		return err
	}
	return s.settle(ctx)
}

// begin starts the destination instance and both migrators, in the same sequence as the daemons.
func (s *switchover) begin(ctx context.Context) (err error) {
	h := s.h
	if err := os.Mkdir(s.dir, 0o700); err != nil {
		return err
	}
	if s.source, err = h.ExpectMove(s.from, s.dir); err != nil {
		return err
	}
	if s.incoming, err = h.Start(ctx, s.to, true); err != nil {
		return err
	}
	for host, epoch := range map[string]uint64{s.from: h.Epoch, s.to: s.incoming} {
		if s.watches[host], err = h.watch(ctx, host, epoch); err != nil {
			return err
		}
	}
	sc, dc := s.configs()
	if s.destination, err = h.StartMigrator(s.to, destination, s.dir, dc, func(e migratorapi.Event) {
		s.arrival.Observe(e)
		s.events <- migratorEvent{destination, e}
	}); err != nil {
		return err
	}
	go s.watchDestination()
	if err := s.daemons.listen(h.Bed.Host(s.to), dc.Listen, s.settleCommit); err != nil {
		return err
	}
	if sc.Addresses, err = s.addresses(); err != nil {
		return err
	}
	started := make(chan struct{})
	guard := supervise.NewStopTimer(h.budgetMs, h.marginMs, func() {
		<-started
		s.killed.Store(time.Now().UnixMicro())
		s.source.Kill()
	}, func() { <-started; go s.onCommitTimeout() })
	s.began = time.Now()
	err = s.source.Begin(sc, func(e migratorapi.Event) {
		guard.Observe(e)
		s.events <- migratorEvent{source, e}
	})
	if err != nil {
		return err
	}
	close(started)
	go func() { <-s.source.Done; guard.Ended() }()
	return nil
}

func (s *switchover) configs() (migratorapi.SourceConfig, migratorapi.DestinationConfig) {
	h, id := s.h, fmt.Sprintf("%s-%d", pair.Guest, s.incoming)
	ram := uint64(guestMiB+64) << 20 // with video, firmware and ROMs
	var listen []string
	for _, lan := range lans {
		listen = append(listen, h.Address(s.to, lan)+":0")
	}
	sc := migratorapi.SourceConfig{
		Move:            id,
		Guest:           pair.Guest,
		QMP:             h.Runners[s.from].MoveSocket(pair.Guest, h.Epoch),
		RunDir:          s.dir,
		Policy:          "bumpless",
		TLS:             h.TLS(s.from),
		Peer:            s.to,
		BudgetMs:        h.budgetMs,
		MarginMs:        h.marginMs,
		ResumeLatencyMs: h.resumeLatencyMs,
		Connections:     len(lans),
		RAMBytes:        ram,
		TimeoutS:        int(moveTimeout.Seconds()),
		AskToStop:       true,
		CommitAgain:     true,
	}
	dc := migratorapi.DestinationConfig{
		Move:     id,
		Guest:    pair.Guest,
		QMP:      h.Runners[s.to].MoveSocket(pair.Guest, s.incoming),
		TLS:      h.TLS(s.to),
		Peer:     s.from,
		Listen:   listen,
		RAMBytes: ram,
		TimeoutS: int(moveTimeout.Seconds()),
	}
	switch s.trial.pausedSide() {
	case source:
		sc.PauseAt = s.trial.phase
	case destination:
		dc.PauseAt = s.trial.phase
	}
	return sc, dc
}

// addresses returns the addresses that the source's migrator must dial, one per LAN. If the fault is injected
// by TCP proxies, it starts them and returns their addresses instead of the destination's.
func (s *switchover) addresses() ([]string, error) {
	list, err := s.destination.Addresses()
	if err != nil || s.trial.fault == nil || !s.trial.fault.relayed {
		return list, err
	}
	for i, a := range list {
		r, err := newRelay(s.h.Bed.Host(s.from), a)
		if err != nil {
			return nil, err
		}
		s.relays = append(s.relays, r)
		list[i] = r.address()
	}
	return list, nil
}

// follow handles the events of both migrators until the source's process exits. It permits the source to stop
// the guest, as the daemon would, and injects the fault.
func (s *switchover) follow(ctx context.Context) error {
	for {
		select {
		case e := <-s.events:
			if err := s.handleEvent(e); err != nil {
				return err
			}
		case <-s.source.Done:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("the source migrator did not exit: %w", ctx.Err())
		}
	}
}

func (s *switchover) handleEvent(e migratorEvent) error {
	received := time.Now()
	if s.shouldInject(e) {
		if err := s.trial.fault.inject(s); err != nil {
			return fmt.Errorf("inject %s: %w", s.trial.fault.name, err)
		}
		s.row.Injected = true
		if s.isTransient() {
			time.AfterFunc(transientFaultTime, s.undo) // cleanUp repeats this
		}
	}
	if s.loaded != nil && e.side == destination && e.Phase == migratorapi.AtReady {
		s.loaded()
	}
	if e.side == source && e.Phase == migratorapi.AskingStop {
		s.source.Send("go")
	}
	if s.row.Injected && s.waitsIn(e) {
		s.row.HeldMs = milliseconds(time.Since(received))
		s.migrator(e.side).Send("on")
	}
	return nil
}

func (s *switchover) migrator(side string) *pair.Migrator {
	if side == source {
		return s.source
	}
	return s.destination
}

// shouldInject reports whether e marks the moment at which to inject the trial's fault.
func (s *switchover) shouldInject(e migratorEvent) bool {
	switch {
	case s.trial.fault == nil || s.row.Injected || e.Phase != s.trial.phase || e.Result != nil:
		return false
	case s.trial.phase == migratorapi.Streaming:
		return e.side == source && e.Pass != nil
	case s.trial.phase == migratorapi.AskingStop:
		return e.side == source
	}
	return s.waitsIn(e)
}

func (s *switchover) waitsIn(e migratorEvent) bool {
	return s.trial.pausedSide() == e.side && e.Phase == s.trial.phase
}

// isTransient reports whether the test must remove the fault after a while. That is so if the fault is injected in a
// phase of the move that has no deadline.
func (s *switchover) isTransient() bool {
	return s.trial.phase == migratorapi.Streaming || s.trial.phase == migratorapi.AskingStop
}

// settle decides where the guest runs after the source's migrator has exited, as the daemons would
// (appliance/daemon/guests/moves, commitretry.go; ha/agent, moves.go). If the source has not handed the guest over, the
// guest resumes there. Otherwise settle resends the COMMIT message that lets the destination run the guest. If the
// destination's instance still does not run, settle kills it and then resumes the guest on the source.
func (s *switchover) settle(ctx context.Context) error {
	s.noteResult()
	times := map[string][2]time.Time{}
	times[s.from] = s.stopWatching(s.from)
	ended := time.Now()
	if !s.row.Committed && s.row.Outcome != string(migratorapi.Refused) {
		if err := s.resumeSource(ctx); err != nil {
			return err
		}
	}
	if at := s.killed.Load(); at > 0 {
		s.row.Reason += fmt.Sprintf(": the stop timer killed it, and it took %.0f ms to exit",
			milliseconds(ended.Sub(time.UnixMicro(at))))
		if !s.resumed.IsZero() {
			s.row.Reason += fmt.Sprintf("; resuming the guest took %.0f ms", milliseconds(s.resumed.Sub(ended)))
		}
	}
	s.commitLate()
	s.endDestination()
	times[s.to] = s.stopWatching(s.to)
	s.row.QEMUStopMs = s.qemuStopMs(times)
	running, there, err := s.running(ctx)
	if err != nil {
		return err
	}
	s.row.Instances = running
	if err := s.decide(ctx, there, times); err != nil {
		return err
	}
	running, _, err = s.running(ctx)
	s.row.Instances = max(s.row.Instances, running)
	if err == nil && running != 1 {
		err = fmt.Errorf("%d instances are running after the move", running)
	}
	return err
}

// commitLate handles a move in which the source handed the guest over but got no confirmation. It resends the COMMIT
// message. Unless the destination's daemon answers that the guest is running, the move is in doubt.
func (s *switchover) commitLate() {
	if !s.row.Committed || s.row.Outcome == string(migratorapi.Moved) {
		return
	}
	runs := s.again.Soon()
	if a := s.answer.Load(); a != nil {
		s.row.Reason += fmt.Sprintf("; COMMIT was sent again through the daemons, and commitResponse after %d ms: %s",
			a.after.Milliseconds(), a.text)
	}
	if !runs {
		s.row.Unanswered = true
		// On a real site the cluster state would now mark the move as in doubt, and the destination's daemon would
		// learn from it that the guest was handed over.
		s.row.Reason += "; after the move was marked as in doubt, the destination daemon reported: " + s.settleCommit()
	}
}

// decide keeps one instance of the guest and kills the other, as the cluster would. atDestination is true if
// the guest is running on the destination.
func (s *switchover) decide(ctx context.Context, atDestination bool, times map[string][2]time.Time) error {
	switch {
	case atDestination && !s.row.Committed:
		return errors.New("the destination instance is running although the source did not commit")
	case atDestination:
		s.row.RunsAt = destination
		return errors.Join(s.h.Kill(ctx, s.from, s.h.Epoch), s.h.Arrived(s.to, s.incoming))
	case s.row.Outcome == string(migratorapi.Moved):
		return errors.New("the move succeeded, but the destination instance is not running")
	}
	s.row.RunsAt = source
	err := s.h.Kill(ctx, s.to, s.incoming)
	if err == nil && s.row.Committed { // the destination is dead and never ran, so the source may resume
		err = s.resumeSource(ctx)
		s.row.QEMUStopMs = s.qemuStopMs(times)
	}
	return err
}

func (s *switchover) noteResult() {
	s.row.Outcome, s.row.Reason = noResult, "the source's migrator died"
	_, err := os.Lstat(filepath.Join(s.dir, migratorapi.CommittedMarker))
	s.row.Committed = err == nil
	r := s.source.Result
	if r == nil {
		return
	}
	s.row.Outcome, s.row.Reason = string(r.Outcome), r.Reason
	if r.Outcome != migratorapi.InDoubt {
		s.row.StopMs = r.StopMs
	}
	if r.StopMs > 0 {
		s.row.Parts = &r.Parts
	}
	if r.Outcome == migratorapi.Moved && (!r.DigestEqual || !s.row.Committed) {
		s.row.Violations = append(s.row.Violations, "moved without equal digests, or without a marker")
	}
}

func (s *switchover) stopWatching(host string) [2]time.Time {
	stopped, resumed := s.watches[host].close()
	return [2]time.Time{stopped, resumed}
}

// resumeSource resumes the source instance. It does not check the state first, because that would take time and
// resuming a running instance is harmless.
func (s *switchover) resumeSource(ctx context.Context) error {
	if s.unlockDisk != nil {
		s.unlockDisk()
	}
	ctx, cancel := context.WithTimeout(ctx, resumeTimeout)
	defer cancel()
	err := s.h.Runners[s.from].Continue(ctx, pair.Guest, s.h.Epoch)
	s.resumed = time.Now()
	return err
}

// endDestination stops the destination migrator as the daemon would. It asks the migrator to exit and kills it a second
// later.
func (s *switchover) endDestination() {
	if s.row.Outcome == string(migratorapi.Moved) {
		wait(s.destination.Done, exitTimeout)
	}
	s.destination.LetGo()
	wait(s.destination.Done, abortGrace)
	s.destination.End()
	<-s.arrived
}

func wait(done <-chan struct{}, limit time.Duration) {
	select {
	case <-done:
	case <-time.After(limit):
	}
}

// qemuStopMs returns the time from the source's STOP event to the first resumption on either host, in ms.
func (s *switchover) qemuStopMs(times map[string][2]time.Time) float64 {
	stopped := times[s.from][0]
	if stopped.IsZero() {
		return 0
	}
	var first time.Time
	for _, at := range []time.Time{times[s.from][1], times[s.to][1], s.resumed} {
		if !at.IsZero() && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	if first.IsZero() {
		return 0 // the guest has not resumed yet
	}
	return milliseconds(first.Sub(stopped))
}

// running counts the guest's running instances on both hosts, including any that should have exited. It also reports
// whether the destination's instance is running.
func (s *switchover) running(ctx context.Context) (n int, there bool, err error) {
	for host, runner := range s.h.Runners {
		instances, err := runner.Find()
		if err != nil {
			return 0, false, err
		}
		for _, c := range instances {
			if runner.State(ctx, c) == vm.Running {
				n++
				there = there || (host == s.to && c.Epoch == s.incoming)
			}
		}
	}
	return n, there, nil
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// undo removes the injected fault. It ignores errors, because cleanUp later removes the fault again and reports them.
func (s *switchover) undo() {
	for _, f := range s.heal {
		_ = f()
	}
}

// cleanUp removes the fault and releases all resources of the move, except the guest.
func (s *switchover) cleanUp() error {
	if s.unlockDisk != nil {
		s.unlockDisk()
	}
	for _, g := range []*pair.Migrator{s.source, s.destination} {
		if g != nil {
			g.End()
		}
	}
	s.daemons.close()
	for _, w := range s.watches {
		if w != nil {
			w.close()
		}
	}
	var errs []error
	for _, f := range s.heal {
		errs = append(errs, f())
	}
	for _, r := range s.relays {
		errs = append(errs, r.close())
	}
	return errors.Join(append(errs, os.RemoveAll(s.dir))...)
}
