package replay

import (
	"errors"
	"fmt"
	"time"

	"bumpless/migrate/pages"
	"bumpless/migrate/policy"
)

// move is the state of one simulated move. The field now is the simulated time. The link keeps a separate time,
// wire.free, at which it will have sent the current batch of pages.
type move struct {
	Settings
	policy    policy.Policy
	guest     *memory
	table     *pages.Table[content]
	wire      *wire
	spots     *pages.Hotspots[content] // detects frequently written regions; nil if the policy does not read ahead
	ahead     bool                     // pages are read from guest memory when sent, so a full queue blocks nothing
	now       time.Duration
	dirty     []uint32
	scannedAt time.Duration    // time of QEMU's last scan of its dirty bitmap
	found     [2]time.Duration // times of the dirty-page scan that found this pass's pages, and of the scan before
	waited    bool             // the move paused before this pass over guest memory
	asked     time.Duration    // when permission to stop was requested; 0 if not yet
	dirtied   policy.DirtyRate
	out       Figures
}

// Run simulates a move of the traced guest with the named policy.
func Run(t Trace, name string, s Settings) (Figures, error) {
	p, err := policy.New(name)
	if err != nil {
		return Figures{}, err
	}
	return RunPolicy(t, p, s)
}

// RunPolicy simulates a move of the traced guest with p, which must not have been used before.
func RunPolicy(t Trace, p policy.Policy, s Settings) (Figures, error) {
	if err := errors.Join(t.Check(), s.check()); err != nil {
		return Figures{}, err
	}
	m := &move{
		Settings: s,
		policy:   p,
		guest:    newMemory(t),
		table:    pages.New[content](p, int(t.Pages), s.HeldPages),
		wire:     &wire{bytesPerS: s.Link.bytesPerS(), compress: p.Traits().Compress},
	}
	if p.Traits().ReadAhead {
		m.table.ReadAhead()
		m.spots, _ = pages.FindHotspots(int(t.Pages), func(page int) (content, error) {
			return m.guest.content[page], nil
		})
	}
	m.scan()
	for m.out.Outcome == "" {
		m.step()
	}
	m.out.LinkBytes, m.out.Passes, m.out.Total = m.wire.sent, m.table.Pass()-1, m.now
	if m.table.Stopped() {
		m.out.Passes++ // count the final scan
	}
	return m.out, nil
}

func (s Settings) check() error {
	switch {
	case s.Link.ReservePercent < 0 || s.Link.ReservePercent > 99 || s.Link.bytesPerS() < 1000 || s.Link.BitsPerS > 1e12:
		return fmt.Errorf("replay: a link of %d bits/s with a reserve of %d %%: "+
			"want 8 kbit/s to 1 Tbit/s, and 0 to 99 %%", s.Link.BitsPerS, s.Link.ReservePercent)
	case s.Margin < 0 || s.ResumeLatency < 0 || s.Budget <= s.Margin+s.ResumeLatency:
		return fmt.Errorf("replay: the budget, %v, must be more than the margin, %v, and the resume latency, %v",
			s.Budget, s.Margin, s.ResumeLatency)
	case s.PassInterval < time.Millisecond || s.ReadPage < 0 || s.QueuePages < 1 || s.HeldPages < 0 || s.Timeout <= 0:
		return errors.New("replay: want a pass interval of at least 1 ms, a queue of at least one page and a timeout")
	}
	return nil
}

// step simulates one pass over the guest's modified pages, and acts on the policy's decision whether to stop the guest.
func (m *move) step() {
	started := m.now
	m.read(false)
	if m.waited { // the pages just read were found before the pause, so scan again
		m.scan()
		m.read(false)
	}
	m.found = [2]time.Duration{m.scannedAt, m.found[0]}
	m.scan()
	if m.out.FirstPass == 0 && m.table.BulkSent() {
		m.out.FirstPass = m.now
		m.wire.raw, m.wire.packed = 0, 0 // later pages compress differently
	}
	pass := m.table.Pass()
	brought := m.table.PassEnd(m.linkState())
	m.send()
	d := m.policy.Decide(m.situation(pass, brought))
	m.out.Estimate = d.Estimate
	switch {
	case d.Verdict == policy.Switch && m.allowed():
		m.switchover()
	case d.Verdict == policy.Refuse:
		m.out.Outcome, m.out.Reason = Refused, d.Reason
	case m.now > m.Timeout:
		m.out.Outcome = TimedOut
	default:
		m.wait(started, m.now)
	}
}

// wait advances the clock until the next pass over guest memory is due. While memory is being sent for the first time,
// it returns as soon as that is done. The previous pass ran from started to ended.
func (m *move) wait(started, ended time.Duration) {
	if m.out.FirstPass > 0 {
		m.now = max(m.now, started+policy.PassInterval(m.PassInterval, ended-started))
	}
	for due := started + m.PassInterval; m.now < due && !m.table.BulkSent(); m.send() {
		m.now = min(due, max(m.now, m.wire.free))
	}
	m.waited = m.now > ended
	m.send()
}

// allowed reports whether the simulated daemon's permission to stop the guest has arrived. If the answer takes at most
// policy.AskPatience, allowed waits for it. Otherwise the move keeps sending memory until the answer arrives.
func (m *move) allowed() bool {
	if m.asked == 0 {
		m.asked = m.now
	}
	if m.Ask <= policy.AskPatience {
		m.now = max(m.now, m.asked+m.Ask)
		m.send()
	}
	return m.now >= m.asked+m.Ask
}

// scan models QEMU's scan of its dirty bitmap for the next pass.
func (m *move) scan() {
	m.guest.runTo(m.now)
	m.dirty = m.guest.take(m.dirty)
	m.scannedAt = m.now
}

// read reads the pages of the last scan from QEMU into the table.
func (m *move) read(stopped bool) {
	m.guest.runTo(m.now)
	for _, page := range m.dirty {
		m.now += m.ReadPage
		m.send()
		for !stopped && m.table.Queued() >= m.QueuePages && !m.readsAhead() {
			m.now = max(m.now, m.wire.free)
			m.send()
		}
		if !stopped {
			m.guest.runTo(m.now)
		}
		wasEmpty := m.table.Queued() == 0
		c := m.guest.content[page]
		m.table.Arrive(int(page), c, c.number == 0, m.spots.Around(int(page), func() content { return c }), m.now)
		if wasEmpty {
			m.wire.free = max(m.wire.free, m.now)
		}
	}
}

// readsAhead reports whether pages are read from guest memory when they are sent, instead of being buffered when QEMU
// delivers them.
func (m *move) readsAhead() bool {
	m.ahead = m.ahead || m.policy.Traits().ReadAhead && !policy.InOrder(m.now, m.table.Seen(), m.table.Pages(), m.now)
	return m.ahead
}

// send simulates sending batches of pages, until the link is busy beyond the current simulated time or no page is
// waiting.
func (m *move) send() {
	for m.table.Waits() && m.wire.free <= m.now {
		if b := m.fill(); b.pages > 0 {
			m.wire.write(&b)
			for _, at := range b.at {
				m.table.Learn(at, b.share)
			}
		}
	}
}

// fill takes the next batch out of the queue.
func (m *move) fill() (b batch) {
	line, some := m.table.Line(0)
	for some && b.pages < pages.BatchPages {
		out, ok := m.table.Pop(line, len(b.at) < m.table.BatchContents())
		if !ok {
			break
		}
		c := m.table.Newest(out.At)
		if m.ahead {
			c = m.guest.content[out.At]
		}
		if out.Content {
			m.table.Sent(out.At, out.Version, c)
		}
		b.add(out, c)
	}
	return b
}

// linkState returns the LinkState for the page table at the end of a pass.
func (m *move) linkState() policy.LinkState {
	return policy.LinkState{
		Now:           m.now,
		Ratio:         m.wire.ratio(),
		LinkBytesPerS: m.wire.rate(m.now),
		Interval:      policy.PassInterval(m.PassInterval, 0),
	}
}

func (m *move) situation(pass uint32, b policy.PassStats) policy.Situation {
	m.dirtied = m.dirtied.Add(b, m.found[0]-m.found[1])
	b.SentSteady, b.Rate = m.table.SentSteady(), m.dirtied
	return policy.Situation{
		Now: m.now, Pass: pass, AllSentOnce: m.table.BulkSent(), FirstPass: m.out.FirstPass,
		PendingBytes: int64(m.table.Pending()) * PageSize, ArrivedBytes: int64(b.Arrived) * PageSize,
		Dirtying:      m.found[0] - m.found[1],
		FreshBytes:    b.FinalScan(m.found[0]-m.found[1], m.now+policy.StopAllowance-m.found[0]) * PageSize,
		InFlightBytes: m.wire.inFlight(m.now), Ratio: m.table.Ratio(b.Fresh), LinkBytesPerS: m.wire.rate(m.now),
		Fixed: m.FixedEstimate + 2*m.Link.RTT, Regions: pages.Regions(m.table.Waiting()),
		Budget: m.Budget, Margin: m.Margin, ResumeLatency: m.ResumeLatency,
	}
}

// switchover stops the guest, sends all remaining data, and commits or rolls back.
func (m *move) switchover() {
	t0 := m.now
	m.table.ReleaseAll()
	m.idleUntilNow()
	m.now += m.Costs.StopToRAMEnd
	m.read(true) // the pages that QEMU found before the stop
	m.dirty = m.guest.take(m.dirty)
	m.read(true)
	for m.table.Queued() > 0 {
		m.now = max(m.now, m.wire.free)
		m.send()
	}
	tail := m.Costs.TailBytes
	if m.wire.compress {
		tail = m.Costs.TailPacked
	}
	m.idleUntilNow()
	m.wire.put(frameBytes + tail)
	// Half a round trip for the last byte, and half for the destination's answer.
	ready := m.wire.free + m.Costs.Load + m.Link.RTT
	if deadline := t0 + m.Budget - m.Margin - m.ResumeLatency; ready > deadline {
		m.now = deadline + m.Costs.Resume
		m.out.Outcome, m.out.Reason, m.out.Pause = RolledBack, "the deadline passed", m.now-t0
		return
	}
	m.now = ready + m.Link.RTT/2
	m.out.Outcome, m.out.Pause = Moved, m.now-t0
}

// idleUntilNow marks a link that has been idle as free only from the current simulated time, so that new data are not
// sent in the past.
func (m *move) idleUntilNow() { m.wire.free = max(m.wire.free, m.now) }
