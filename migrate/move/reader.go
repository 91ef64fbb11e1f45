package move

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/policy"
	"bumpless/migrate/send"
	"bumpless/migrate/stream"
)

// reader reads the hypervisor's migration stream and enters its pages in the table of pages to send. After each of the
// hypervisor's passes over guest memory, it asks the policy whether the guest can be stopped.
type reader struct {
	cfg    migratorapi.SourceConfig // set before run
	policy policy.Policy
	remote *remote
	began  time.Time // start of the move
	report func(migratorapi.Event)

	stream  Stream
	scanner *memory.Scanner // finds the guest's memory file before the first page arrives; nil if the file is not used
	table   *send.Table     // nil until the stream has listed the guest's RAM blocks
	blocks  []stream.Block
	flash   *flash // may be nil
	ram     uint64
	passes  atomic.Uint32 // once this is at least 1, other goroutines may use table
	dirty   policy.DirtyRate
	clock   passClock
	rest    rest

	// Delivers the policy's decision to stop or refuse; the reader then waits for another or hurry.
	decided chan policy.Decision
	another chan struct{} // requests another pass, because the guest may not be stopped yet
	hurry   chan struct{} // closed when the guest is being stopped; reading no longer pauses
	once    sync.Once
	ended   chan ending // receives a value when the stream has ended

	measurements func(*policy.Situation) // see Daemon.Measurements
}

// passClock records when the hypervisor's passes over guest memory started and ended.
type passClock struct {
	first     time.Time     // start of the first pass
	bulk      time.Time     // when every page had been sent once or postponed by the policy; zero until then
	rested    time.Duration // time for which a standby had rested when its move was commanded
	started   time.Time     // start of the current pass
	scannedAt time.Time     // QEMU's last known scan for dirty pages
	found     [2]time.Time  // times of the dirty-page scan that found this pass's pages, and of the scan before
}

// ending is the result of reading the source's stream to its end.
type ending struct {
	tail             []byte
	ramEnd, tailDone time.Time
	err              error
}

// early returns the error for a stream that has ended although the move did not stop the guest. Either the hypervisor
// has failed or another client has paused the guest.
func (e ending) early() error {
	return cmp.Or(e.err, errors.New("the source's migration ended before the switchover (was the guest paused?)"))
}

func newReader(p policy.Policy, to *remote, began time.Time, report func(migratorapi.Event)) *reader {
	return &reader{
		policy:  p,
		remote:  to,
		began:   began,
		report:  report,
		decided: make(chan policy.Decision),
		another: make(chan struct{}),
		hurry:   make(chan struct{}),
		ended:   make(chan ending, 1),
	}
}

// findMemory gets a scanner of the guest's memory file if the policy reads pages directly from that file
// (Traits.ReadAhead). Otherwise it discards the scanner that was started before the move, if there is one.
func (r *reader) findMemory(guest Source) (err error) {
	if !r.policy.Traits().ReadAhead {
		r.scanner.Discard()
		r.scanner = nil
		return nil
	}
	r.scanner, err = guest.Memory(r.scanner)
	return err
}

// readToEnd makes the reader read the rest of the stream without pausing between passes.
func (r *reader) readToEnd() { r.once.Do(func() { close(r.hurry) }) }

// run reads the stream until it ends.
func (r *reader) run() { r.ended <- r.read() }

func (r *reader) read() ending {
	r.clock.start(time.Now())
	for {
		item, err := r.stream.Next()
		if err != nil {
			return ending{err: err}
		}
		switch item.Kind {
		case stream.Config:
			err = r.remote.Control(link.Frame{Type: link.Config, Body: item.Raw})
		case stream.Command:
			err = r.remote.Control(link.Frame{Type: link.Command, Body: item.Raw})
		case stream.RAMStart:
			err = r.startTable(item)
		case stream.Page:
			err = r.table.Arrive(item.Block, item.Offset, item.Data, time.Since(r.clock.first))
		case stream.PassEnd, stream.StalePassEnd:
			if !closed(r.hurry) {
				err = r.endPass(item)
			}
		case stream.SectionEnd:
			if item.Last {
				return r.readTail()
			}
		}
		if err != nil {
			return ending{err: err}
		}
	}
}

func (r *reader) readTail() ending {
	e := ending{ramEnd: time.Now()}
	if e.err = r.deliverFlash(); e.err == nil {
		e.tail, e.err = r.stream.Tail()
	}
	e.tailDone = time.Now()
	return e
}

func (r *reader) startTable(item stream.Item) error {
	var ram uint64
	for _, b := range item.Blocks {
		ram += b.Size
	}
	if err := migratorapi.CheckRAM(ram, r.cfg.RAMBytes); err != nil {
		return err
	}
	file, spots, err := r.scanner.Find(item.Blocks)
	r.scanner = nil
	if err != nil {
		return err
	}
	r.table = send.NewTable(r.policy, r.remote.hasher, item.Blocks, r.cfg.HeldMiB<<20/stream.PageSize, file)
	r.table.Hotspots = spots
	r.blocks, r.ram = item.Blocks, ram
	r.passes.Store(1)
	if r.remote.seeded {
		r.table.AwaitSeed()
		r.remote.seeding.Store(r.table)
	}
	if err := r.remote.Control(link.Frame{Type: link.RAMStart, Body: item.Raw}); err != nil {
		return err
	}
	perConnection := slots(r.policy, r.cfg.DeltaCacheMiB, ram, r.remote.Connections())
	r.remote.Start(r.table, min(r.remote.slots, perConnection), r.remote.kinds)
	return nil
}

// saturates reports whether enough pages have been waiting since the last call to keep the network link busy.
func (r *reader) saturates() bool { return r.passes.Load() > 0 && !r.table.RanDry() }

func (c *passClock) start(now time.Time) {
	*c = passClock{first: now, started: now, scannedAt: now, found: [2]time.Time{now, now}}
}

// endPass handles the end of one of the hypervisor's passes over guest memory, and waits until the next pass is due.
// Without the wait, QEMU would scan for dirty pages continuously. A pass whose pages QEMU found before the previous
// wait (StalePassEnd) is out of date, so it counts as part of the next pass.
func (r *reader) endPass(end stream.Item) (err error) {
	found := r.clock.scannedAt
	r.clock.scannedAt = time.Now()
	if end.Kind == stream.StalePassEnd {
		return nil
	}
	r.clock.found = [2]time.Time{found, r.clock.found[0]}
	took := time.Since(r.clock.started)
	if r.clock.bulk.IsZero() && r.bulkSent() {
		r.clock.bulk = time.Now()
		r.remote.ForgetRatio()
	}
	switch {
	case r.rest.guest == nil:
		r.moveAfterPass(end, took)
	case closed(r.rest.woken):
		r.endRest()
		r.moveAfterPass(end, 0) // count the pass as quiet, although it brought the pages of a whole rest
	default:
		err = r.restAfterPass(took)
	}
	r.clock.started = time.Now()
	return err
}

// longest returns the longest interval between two passes of a move.
func (r *reader) longest() time.Duration {
	return time.Duration(r.cfg.PassIntervalMs) * time.Millisecond
}

func (r *reader) linkState() policy.LinkState {
	return policy.LinkState{
		Now:           r.clock.scannedAt.Sub(r.clock.first),
		Ratio:         r.remote.Ratio(),
		LinkBytesPerS: r.remote.bytesPerS(),
		Interval:      policy.PassInterval(r.longest(), 0),
	}
}

// moveAfterPass asks the policy whether to stop the guest after a pass that lasted for took. If not, it waits until the
// next pass is due.
//
// Some hypervisors stop the guest after a fixed number of passes, which is too few for a policy to release the pages
// that the guest has stopped writing. Before each of their last passes ends, moveAfterPass releases those pages and
// waits until the queue has been sent, because it would otherwise lengthen the downtime. After the last pass, it does
// not wait.
func (r *reader) moveAfterPass(end stream.Item, took time.Duration) {
	longest := r.longest()
	if end.Closing {
		r.table.ReleaseQuiet()
		r.wait(took+lastPassTimeout, func() bool { return r.table.Idle() && r.remote.AnsweredSince(r.clock.bulk) })
	}
	waitsForTurn := !r.clock.bulk.IsZero() && !r.remote.pace.Turn()
	if waitsForTurn {
		r.clock.bulk = time.Now() // the wait counts as part of the first copy
	}
	brought := r.table.EndPass(r.linkState())
	bulk := r.clock.bulk
	arrived := !bulk.IsZero() && !waitsForTurn && r.remote.AnsweredSince(bulk)
	d := r.decide(brought, arrived, end.Last)
	for d.Verdict != policy.Wait && !(end.More && d.Verdict == policy.Switch) {
		if r.stops(d) {
			return
		}
		if !end.Last {
			break
		}
	}
	switch {
	case end.More && d.Verdict == policy.Switch: // continue at once, to stop the guest as early as possible
	case bulk.IsZero():
		// Some pages have not been sent yet, so the guest cannot be stopped. Until then, further passes serve only to
		// find out which pages the guest rewrites.
		r.wait(longest, r.bulkSent)
	case waitsForTurn:
		r.wait(longest, r.remote.pace.Turn)
	case !arrived && took < policy.QuietPass:
		// The policy can decide only after a pass that follows the arrival of all pages at the destination. Start that
		// pass as soon as they have arrived, because the link is idle from then on.
		allArrived := func() bool { return r.table.Idle() && r.remote.AnsweredSince(bulk) }
		r.wait(policy.PassInterval(longest, took), allArrived)
	default:
		r.wait(policy.PassInterval(longest, took), nil)
	}
}

// bulkSent reports whether the first copy has ended: every page has been sent once or postponed, and the destination
// has allocated the guest's memory. The policy decides nothing before that.
func (r *reader) bulkSent() bool { return r.table.BulkSent() && !r.remote.allocating.Load() }

// stops hands the policy's decision to the move's main goroutine and reports whether that goroutine is now stopping the
// guest. It returns false if the daemon has not allowed the stop yet, in which case the reader continues with another
// pass.
func (r *reader) stops(d policy.Decision) bool {
	select {
	case r.decided <- d:
	case <-r.hurry:
		return true
	}
	select {
	case <-r.another:
		return false
	case <-r.hurry:
		return true
	}
}

// lastPassTimeout limits the wait for queued pages to be sent before a hypervisor with a fixed number of passes over
// memory (Xen) may stop the guest. The guest keeps modifying pages during the wait.
const lastPassTimeout = 10 * time.Second

// enoughPoll is the interval at which reader.wait checks whether the next pass over memory can start early.
const enoughPoll = time.Millisecond

// wait sleeps until the next pass over guest memory is due. It returns early if enough is not nil and returns true.
func (r *reader) wait(interval time.Duration, enough func() bool) {
	due := r.clock.started.Add(interval)
	if time.Until(due) <= 0 {
		return
	}
	hurried := false
	for left := time.Until(due); left > 0 && !hurried && (enough == nil || !enough()); left = time.Until(due) {
		if enough != nil {
			left = min(left, enoughPoll)
		}
		select {
		case <-time.After(left):
		case <-r.hurry:
			hurried = true
		case <-r.rest.wakes():
			hurried = true
		}
	}
	r.stream.Paused()
}

// conditions returns the part of the policy's situation that does not depend on the guest's writes.
func (r *reader) conditions() policy.Situation {
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	return policy.Situation{
		InFlightBytes: r.remote.Unsent(), Lag: r.remote.Lag(time.Now()), LinkBytesPerS: r.remote.bytesPerS(),
		Fixed:  ms(r.cfg.FixedMs) + r.remote.Waits(),
		Budget: ms(r.cfg.BudgetMs), Margin: ms(r.cfg.MarginMs), ResumeLatency: ms(r.cfg.ResumeLatencyMs),
	}
}

// situation counts a finished pass over guest memory and returns the measurements for the policy. arrived is true if
// every page has been sent once or postponed, and the destination has confirmed the sent pages.
//
// Times for the policy count from the start of the migration stream, because earlier steps such as connecting
// reveal nothing about the guest's memory.
func (r *reader) situation(brought policy.PassStats, arrived bool) (policy.Situation, send.Load) {
	c := &r.clock
	before := c.found[0].Sub(c.found[1])   // the period in which this pass's pages were written
	elapsed := c.scannedAt.Sub(c.found[0]) // time since QEMU's scan that found them
	l := r.table.Load(brought.Fresh)
	r.dirty = r.dirty.Add(brought, before)
	brought.SentSteady, brought.Rate = l.SentSteady, r.dirty
	s := r.conditions()
	s.Now, s.Pass, s.AllSentOnce = time.Since(c.first)-c.rested, r.passes.Add(1)-1, arrived
	s.PendingBytes, s.Ratio, s.Regions = l.ContentBytes+l.LeavingBytes, l.Ratio, l.Regions
	s.ArrivedBytes, s.Dirtying = int64(brought.Arrived)*stream.PageSize, before
	s.FreshBytes = brought.FinalScan(before, elapsed+policy.StopAllowance) * stream.PageSize
	if l.LinkWaits {
		s.ContentBytesPerS = r.remote.content.BytesPerS()
	}
	if !c.bulk.IsZero() {
		s.FirstPass = c.bulk.Sub(c.first) - c.rested
	}
	return s, l
}

// decide reports a finished pass over guest memory to the daemon, and returns the policy's decision on stopping the
// guest. last is true if the hypervisor will make no further pass.
func (r *reader) decide(brought policy.PassStats, arrived, last bool) policy.Decision {
	situation, l := r.situation(brought, arrived)
	firstPassMs := 0.0
	if !r.clock.bulk.IsZero() {
		firstPassMs = migratorapi.Ms(r.clock.bulk.Sub(r.began))
	}
	if r.measurements != nil {
		r.measurements(&situation)
	}
	d := r.policy.Decide(situation)
	if last {
		d = situation.Final(d)
	}
	_, kept, _ := r.remote.pace.Limit()
	pass := &migratorapi.Pass{
		Number:        situation.Pass - r.rest.passes,
		AllSentOnce:   arrived,
		FirstPassMs:   firstPassMs,
		Pages:         brought.Arrived,
		HeldBytes:     l.HeldBytes,
		QueuedBytes:   l.QueuedBytes(),
		LinkBytes:     r.remote.meter.Sent.Load() - r.rest.sentBytes,
		LinkBytesPerS: situation.LinkBytesPerS,
		Ratio:         r.remote.Ratio(),
		EstimateMs:    migratorapi.Ms(d.Estimate),
		KeptBytesPerS: kept,
	}
	r.report(migratorapi.Event{Phase: migratorapi.Streaming, AtMs: migratorapi.Ms(time.Since(r.began)), Pass: pass})
	return d
}
