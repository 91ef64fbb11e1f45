package sim

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// checker holds the cluster to its promises. It looks at simulated processes
// and true time, and at the log only for what was decided, never at an Agent.
type checker struct {
	w         *World
	violation error
	done      bool

	given   map[copyID]string        // host to which the log gave that epoch
	made    map[copyID]bool          // created once
	ran     map[copyID]bool          // has run
	pauses  map[copyID]bool          // was ordered to pause
	highest map[string]uint64        // by guest: the highest epoch that has run
	barred  map[[2]string]uint64     // guest, host: no copy up to that epoch may run any more
	wanted  map[string]time.Duration // by guest: since when it is wanted
	stops   map[copyID]string        // guests stopped for a lost lease, with their host, not judged yet

	leaseBook
	healthBook
	restartBook
	share map[[2]string]bool // guest and its partner's host, to which it went because its own was failing

	restored time.Duration // true time at which the last order of the end was in, 0: not yet
	drilled  time.Duration // true time at which a drill was on last
	settled  time.Duration // true time since which everything has been as it shall be
}

type copyID struct {
	guest string
	epoch uint64
}

func (c *checker) init(w *World) {
	*c = checker{w: w, given: map[copyID]string{}, made: map[copyID]bool{}, ran: map[copyID]bool{}, pauses: map[copyID]bool{}, highest: map[string]uint64{},
		barred: map[[2]string]uint64{}, wanted: map[string]time.Duration{}, stops: map[copyID]string{}, leaseBook: newLeaseBook(), healthBook: healthBook{}, restartBook: restartBook{}, share: map[[2]string]bool{}}
}

func (c *checker) fail(format string, args ...any) {
	if c.violation == nil {
		c.violation = fmt.Errorf("at %.4f s: %s", c.w.now.Seconds(), fmt.Sprintf(format, args...))
		c.w.say("!", "VIOLATION: %s", fmt.Sprintf(format, args...))
	}
}

// created: an epoch makes one copy in all eternity.
func (c *checker) created(p *proc) {
	id := copyID{p.guest, p.epoch}
	if c.made[id] {
		c.fail("copy %s is created a second time, on %s", p, p.h.name)
	}
	c.made[id] = true
	c.createdLeased(p)
}

// runs: the vCPUs of p begin to run now.
//
//   - no other copy of the guest runs anywhere;
//   - its memory is complete;
//   - the log gave this epoch to this host, and has not taken it back;
//   - an epoch that never ran is above all that ran;
//   - no partner of the redundancy group runs on this host.
func (c *checker) runs(p *proc) {
	id := copyID{p.guest, p.epoch}
	for _, o := range c.running(p.guest) {
		if o != p {
			c.fail("two copies run: %s on %s beside %s on %s", p, p.h.name, o, o.h.name)
		}
	}
	if !p.loaded {
		c.fail("%s runs on %s before it has all of its memory", p, p.h.name)
	}
	if c.given[id] != p.h.name {
		c.fail("%s runs on %s, the log gave it to %q", p, p.h.name, c.given[id])
	}
	if c.barred[[2]string{p.guest, p.h.name}] >= p.epoch {
		c.fail("%s runs on %s after it was held to be proved stopped", p, p.h.name)
	}
	if !c.ran[id] && p.epoch <= c.highest[p.guest] {
		c.fail("%s runs for the first time after epoch %d had run", p, c.highest[p.guest])
	}
	c.ran[id], c.highest[p.guest] = true, max(c.highest[p.guest], p.epoch)
	for _, o := range p.h.procs {
		if o.guest != p.guest && o.status == agent.Running && groups[o.guest] != "" && groups[o.guest] == groups[p.guest] && !c.share[[2]string{p.guest, p.h.name}] && !c.share[[2]string{o.guest, p.h.name}] {
			c.fail("partners %s and %s run on host %s", o, p, p.h.name)
		}
	}
}

func (c *checker) running(guest string) (list []*proc) {
	for _, h := range c.w.hosts {
		for _, p := range h.procs {
			if p.guest == guest && p.status == agent.Running {
				list = append(list, p)
			}
		}
	}
	return list
}

// applied: an entry of the log. What it takes out of MayRun must not be running
// and never runs again, whoever said so and on whatever proof.
func (c *checker) applied(before, after replicated.State, cmd replicated.Command, r replicated.Result) {
	c.count(before, after, cmd)
	c.countDrill(before, after)
	c.judgeStops(after, cmd)
	c.judgeMove(before, cmd, r)
	if r.OK() {
		c.order(before, cmd)
		c.checkStartCause(before, after, cmd)
		if cmd.SetLevel != nil {
			c.follows(after)
		}
		c.configured(before.Config, after.Config)
		if p := cmd.SetPause; p != nil && p.On {
			c.pauses[copyID{p.Guest, p.Instance}] = true
		}
		if cmd.SetConfig != nil {
			c.w.Stats.Removed += len(cmd.SetConfig.Remove)
		}
	}
	for name, g := range after.Guests {
		was := before.Guests[name]
		if g.Owner != was.Owner {
			delete(c.share, [2]string{name, was.Owner})
		}
		if !g.WantRunning || !was.WantRunning {
			c.wanted[name] = c.w.now
		}
		if g.Epoch < was.Epoch || g.Instance < was.Instance && before.Moves[name].ID == "" {
			c.fail("guest %s goes back from epoch %d (copy %d) to %d (copy %d)", name, was.Epoch, was.Instance, g.Epoch, g.Instance)
		}
		for host, epoch := range g.MayRun {
			if was.MayRun[host] != epoch {
				c.given[copyID{name, epoch}] = host
			}
		}
		for host, epoch := range was.MayRun {
			if g.MayRun[host] != epoch {
				c.bar(name, host, epoch, cmd)
			}
		}
		for other := range after.Moves {
			if _, moving := after.Moves[name]; moving && other != name && groups[name] != "" && groups[other] == groups[name] {
				c.fail("partners %s and %s move at the same time", name, other)
			}
		}
	}
}

// order: one that was meant for another place or time does not count, and a guest
// is moved only while it is in exactly one place.
func (c *checker) order(before replicated.State, cmd replicated.Command) {
	guest, epoch := "", uint64(0)
	switch {
	case cmd.Assign != nil:
		guest, epoch = cmd.Assign.Guest, cmd.Assign.Epoch
	case cmd.BeginMove != nil:
		guest, epoch = cmd.BeginMove.Guest, cmd.BeginMove.Epoch
		if n := len(before.Guests[guest].MayRun); n != 1 {
			c.fail("guest %s is moved while %d copies may exist", guest, n)
		}
	default:
		return
	}
	if now := before.Guests[guest].Epoch; now != epoch {
		c.fail("an order for epoch %d of guest %s is carried out at epoch %d: %s", epoch, guest, now, describe(cmd))
	}
}

// snapshot is what a host reads back of one.
func (c *checker) snapshot(s replicated.State) replicated.State {
	b, err := s.Encode()
	if err != nil {
		c.fail("a state is not encoded: %v", err)
		return s
	}
	back, err := replicated.DecodeState(b)
	if err != nil {
		c.fail("a snapshot is not read back: %v", err)
		return s
	}
	return back
}

// agree: hosts that applied the same entries hold equal states.
func (c *checker) agree(h *host, own, log replicated.State) {
	if !reflect.DeepEqual(own.Guests, log.Guests) || !reflect.DeepEqual(own.Hosts, log.Hosts) || !reflect.DeepEqual(own.Moves, log.Moves) {
		c.fail("the state of %s differs from that of the log at index %d", h.name, log.Index)
	}
}

func (c *checker) bar(guest, host string, epoch uint64, cmd replicated.Command) {
	c.barred[[2]string{guest, host}] = epoch
	gone := cmd.ReportStopped != nil || cmd.HostGone != nil
	for _, h := range c.w.machines(host) {
		for _, p := range h.procs {
			// A copy of an earlier move that failed never runs, and may wait on an isolated host.
			leftover := cmd.HostGone != nil && p.status == agent.Incoming && p.epoch < epoch
			if p.guest == guest && p.epoch <= epoch && (p.status == agent.Running || gone && !leftover) {
				c.fail("%s is held to be proved stopped on %s by %s, and is %s", p, h.machine, describe(cmd), p.status)
			}
		}
	}
}

func (c *checker) count(before, after replicated.State, cmd replicated.Command) {
	for _, guest := range siteGuests {
		m, was := before.Moves[guest]
		if _, on := after.Moves[guest]; on || !was {
			continue
		}
		end, _ := after.FindMove(m.ID)
		// The memory of a source is out of date once the destination has run:
		// a host that knows so must not say that its copy never did.
		if d := c.w.host(m.To).d; end.Outcome == replicated.RolledBack && cmd.ReportStopped != nil && d != nil && d.saw[copyID{guest, m.Epoch}] {
			c.fail("move %s is rolled back on the word of %s, where %s/%d has run", m.ID, m.To, guest, m.Epoch)
		}
		s := &c.w.Stats
		*map[replicated.Outcome]*int{replicated.Moved: &s.Moves, replicated.RolledBack: &s.RolledBack, replicated.Refused: &s.Refused, replicated.Failed: &s.Failed}[end.Outcome]++
		if end.Late {
			s.InDoubt++
		}
		if end.Outcome != replicated.Moved {
			c.w.orderAgain(end)
		}
	}
	if cmd.HostGone != nil && len(after.Events) > 0 {
		c.w.Stats.Takeovers++
	}
}

// Slack is what a cluster may take after the end of all faults, beside the
// waiting period: a boot (5 s), an election (3 s), two leases, and one whole
// move with its retry (PrepareTimeout, moveTimeout, runningWait, RetryMax).
func (w *World) Slack() time.Duration {
	t := w.longestTiming()
	return 8*time.Second + 2*t.Lease + t.PrepareTimeout + moveTimeout + runningWait + t.RetryMax
}

// restTakes is how long everything must stay as it shall be: longer than any message
// is under way.
const restTakes = 9 * time.Second

// rest: when faults have ended, and the slack has passed, every guest runs in
// exactly one place and no move is on; and so it stays.
func (c *checker) rest() {
	if c.restored == 0 {
		if c.w.now > c.w.Faults+40*time.Second {
			c.fail("40 s after the end of all faults the log takes no orders")
		}
		return
	}
	if !asRestored(c.w.log.state()) {
		c.restored, c.settled = 0, 0 // a late order of an operator
		c.w.restore()
		return
	}
	trouble := c.unrest()
	switch {
	case trouble == "" && c.settled == 0:
		c.settled = c.w.now
	case trouble == "":
		c.done = c.w.now > c.settled+restTakes
	case c.w.now > c.restored+replicated.DrillSilence+longestDrill+c.w.Slack(), c.w.now > max(c.restored, c.drilled)+c.longest(c.w.longestTiming().FailoverDelay())+c.w.Slack():
		c.fail("%s after rest", trouble)
	default:
		c.settled = 0
	}
}

func (c *checker) unrest() string {
	state := c.w.log.state()
	for _, name := range guests(state) {
		if list := c.running(name); len(list) != 1 {
			return fmt.Sprintf("guest %s runs in %d places %v", name, len(list), list)
		}
		if m, moving := state.Moves[name]; moving {
			return fmt.Sprintf("move %s is still %s", m.ID, m.Phase)
		}
	}
	if state.Drill.On() {
		return fmt.Sprintf("drill %d is still on", state.Drill.Number)
	}
	return ""
}

func guests(s replicated.State) (list []string) {
	for name := range s.Guests {
		list = append(list, name)
	}
	slices.Sort(list)
	return list
}
