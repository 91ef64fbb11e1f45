package move

import (
	"sync"
	"sync/atomic"
	"time"

	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/policy"
	"bumpless/migrate/send"
	"bumpless/migrate/stream"
)

// reader takes the guest's stream into the table of pages, and asks the policy at the end of
// each pass whether the guest can be stopped.
type reader struct {
	cfg    *gatewayapi.SourceConfig
	policy policy.Policy
	remote *remote
	began  time.Time // the move
	report func(gatewayapi.Event)

	stream  Stream
	scanner *memory.Scanner // until RAM START; nil: the guest's memory cannot be read, or need not
	table   *send.Table     // from RAM START on
	ram     uint64
	passes  atomic.Uint32 // from 1 on others may look at the table
	dirty   policy.DirtyRate
	clock   passClock

	decided chan policy.Decision // not Wait; answered by another, or by hurry
	another chan struct{}        // another pass: the guest must not be stopped yet
	hurry   chan struct{}        // closed when the guest is being stopped: all is read without a pause
	once    sync.Once
	ended   chan ending // the stream was read to its end
}

// passClock keeps the times of passes.
type passClock struct {
	first   time.Time    // when the first one began
	bulk    time.Time    // when every page had been sent, or held; zero before
	started time.Time    // when this one did
	looked  time.Time    // when QEMU last looked for dirty pages, as far as we know
	found   [2]time.Time // the looks that found what this pass brought, and the one before
}

// ending is the end of the source's stream.
type ending struct {
	tail             []byte
	ramEnd, tailDone time.Time
	err              error
}

func newReader(cfg *gatewayapi.SourceConfig, p policy.Policy, to *remote, began time.Time, report func(gatewayapi.Event)) *reader {
	return &reader{cfg: cfg, policy: p, remote: to, began: began, report: report,
		decided: make(chan policy.Decision), another: make(chan struct{}), hurry: make(chan struct{}), ended: make(chan ending, 1)}
}

// findMemory of the guest, for a policy that reads ahead.
func (r *reader) findMemory(guest Source) (err error) {
	if !r.policy.Traits().ReadAhead {
		r.scanner.Discard()
		r.scanner = nil
		return nil
	}
	r.scanner, err = guest.Memory(r.scanner)
	return err
}

// readOn lets the reader go on to the end of the stream without a pause.
func (r *reader) readOn() { r.once.Do(func() { close(r.hurry) }) }

func (r *reader) hurries() bool {
	select {
	case <-r.hurry:
		return true
	default:
		return false
	}
}

// run reads the stream until it ends.
func (r *reader) run() { r.ended <- r.read() }

func (r *reader) read() ending {
	r.clock.start(time.Now())
	for {
		record, err := r.stream.Next()
		if err != nil {
			return ending{err: err}
		}
		switch record.Kind {
		case stream.Config:
			err = r.remote.Control(link.Frame{Type: link.Config, Body: record.Raw})
		case stream.Command:
			err = r.remote.Control(link.Frame{Type: link.Command, Body: record.Raw})
		case stream.RAMStart:
			err = r.startTable(record)
		case stream.Page:
			err = r.table.Arrive(record.Block, record.Offset, record.Data, time.Since(r.clock.first))
		case stream.PassEnd, stream.StalePassEnd:
			if !r.hurries() {
				r.endPass(record)
			}
		case stream.SectionEnd:
			if record.Last {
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
	e.tail, e.err = r.stream.Tail()
	e.tailDone = time.Now()
	return e
}

func (r *reader) startTable(record stream.Record) error {
	var ram uint64
	for _, b := range record.Blocks {
		ram += b.Size
	}
	if err := gatewayapi.CheckRAM(ram, r.cfg.RAMBytes); err != nil {
		return err
	}
	if err := r.remote.Control(link.Frame{Type: link.RAMStart, Body: record.Raw}); err != nil {
		return err
	}
	file, spots, err := r.scanner.Find(record.Blocks)
	r.scanner = nil
	if err != nil {
		return err
	}
	r.table = send.NewTable(r.policy, r.remote.hasher, record.Blocks, r.cfg.HeldMiB<<20/stream.PageSize, file)
	r.table.Hotspots = spots
	r.ram = ram
	r.passes.Store(1)
	r.remote.Start(r.table, min(r.remote.slots, slots(r.policy, r.cfg.DeltaCacheMiB, ram, r.remote.Connections())), r.remote.kinds)
	return nil
}

// saturates tells whether the table has kept the link busy.
func (r *reader) saturates() bool { return r.passes.Load() > 0 && !r.table.RanDry() }

func (c *passClock) start(now time.Time) {
	*c = passClock{first: now, started: now, looked: now, found: [2]time.Time{now, now}}
}

// endPass closes a pass, lets the policy decide, and waits for the next pass to be
// due: reading on at once would make QEMU look for dirty pages all the time. One that is
// stale brought what had been found before the last wait: it belongs to the next one.
//
// A hypervisor may give so many passes, and then stop the guest: what has not been sent then
// would be sent with the guest stopped, and there is nothing to wait for afterwards.
func (r *reader) endPass(end stream.Record) {
	found := r.clock.looked
	r.clock.looked = time.Now()
	if end.Kind == stream.StalePassEnd {
		return
	}
	r.clock.found = [2]time.Time{found, r.clock.found[0]}
	took := time.Since(r.clock.started)
	if r.clock.bulk.IsZero() && r.table.BulkSent() {
		r.clock.bulk = time.Now()
		r.remote.ForgetRatio()
	}
	longest := time.Duration(r.cfg.PassIntervalMs) * time.Millisecond
	if end.Last {
		r.wait(took+lastPassWait, func() bool { return r.table.Idle() && r.remote.AnsweredSince(r.clock.bulk) })
	}
	brought := r.table.EndPass(policy.LinkState{
		Now: r.clock.looked.Sub(r.clock.first), Ratio: r.remote.Ratio(), LinkBytesPerS: r.remote.bytesPerS(), Interval: policy.PassInterval(longest, 0),
	})
	bulk := r.clock.bulk
	arrived := !bulk.IsZero() && r.remote.AnsweredSince(bulk)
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
	case end.More && d.Verdict == policy.Switch: // as soon as it can be
	case bulk.IsZero():
		// Until it is through, passes tell what is written again, and no more.
		r.wait(longest, r.table.BulkSent)
	case !arrived && took < policy.QuietPass:
		// The first that counts comes when all is there: the link has nothing to do.
		r.wait(policy.PassInterval(longest, took), func() bool { return r.table.Idle() && r.remote.AnsweredSince(bulk) })
	default:
		r.wait(policy.PassInterval(longest, took), nil)
	}
	r.clock.started = time.Now()
}

// stops hands a decision on; false: another pass is due, since the stop has not
// been allowed yet.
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

// lastPassWait is for the link to send what is queued, before a hypervisor's last pass ends. The
// guest goes on writing meanwhile.
const lastPassWait = 2 * time.Second

// enoughPoll is how often a wait looks whether it is.
const enoughPoll = time.Millisecond

// wait until the next pass is due, or enough says that it need not be waited for.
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
		}
	}
	r.stream.Paused()
}

// decide reports the pass and asks the policy. The policy's clock began with the stream:
// what came before, as the mirroring of disks, tells nothing about the guest's memory.
// arrived: every page has been sent once, or is held, and the destination has answered since.
// last: there is no other pass.
func (r *reader) decide(brought policy.PassStats, arrived, last bool) policy.Decision {
	c := &r.clock
	before := c.found[0].Sub(c.found[1]) // what the pass brought was written during that time
	elapsed := c.looked.Sub(c.found[0])  // since QEMU looked for it
	l := r.table.Load(brought.Fresh)
	r.dirty = r.dirty.Add(brought, before)
	brought.SentSteady, brought.Rate = l.SentSteady, r.dirty
	n := r.passes.Add(1) - 1
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	situation := policy.Situation{
		Now: time.Since(c.first), Pass: n, AllSentOnce: arrived,
		PendingBytes:  l.ContentBytes + l.LeavingBytes,
		ArrivedBytes:  int64(brought.Arrived) * stream.PageSize,
		Dirtying:      before,
		FreshBytes:    brought.LastLook(before, elapsed+policy.StopAllowance) * stream.PageSize,
		InFlightBytes: r.remote.Unsent(), Lag: r.remote.Lag(time.Now()),
		Ratio: l.Ratio, LinkBytesPerS: r.remote.bytesPerS(),
		Fixed: ms(r.cfg.FixedMs) + r.remote.Waits(), Regions: l.Regions,
		Budget: ms(r.cfg.BudgetMs), Margin: ms(r.cfg.MarginMs), ResumeLatency: ms(r.cfg.ResumeLatencyMs),
	}
	if l.LinkWaits {
		situation.ContentBytesPerS = r.remote.content.BytesPerS()
	}
	firstPassMs := 0.0
	if !c.bulk.IsZero() {
		situation.FirstPass, firstPassMs = c.bulk.Sub(c.first), gatewayapi.Ms(c.bulk.Sub(r.began))
	}
	d := r.policy.Decide(situation)
	if last {
		d = situation.Final(d)
	}
	_, kept, _ := r.remote.pace.Limit()
	r.report(gatewayapi.Event{Phase: gatewayapi.Streaming, AtMs: gatewayapi.Ms(time.Since(r.began)), Pass: &gatewayapi.Pass{
		Number: n, AllSentOnce: arrived, FirstPassMs: firstPassMs, Pages: brought.Arrived, HeldBytes: l.HeldBytes, QueuedBytes: l.QueuedBytes(),
		LinkBytes: r.remote.meter.Sent.Load(), LinkBytesPerS: situation.LinkBytesPerS, Ratio: r.remote.Ratio(), EstimateMs: gatewayapi.Ms(d.Estimate),
		KeptBytesPerS: kept,
	}})
	return d
}
