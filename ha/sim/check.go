package sim

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// checker verifies the cluster's invariants. It uses the simulated processes and the simulator's global clock ("true
// time"), and reads the cluster state only to learn what was decided. It never reads an Agent.
type checker struct {
	w         *World
	violation error
	converged bool // the cluster has recovered from the faults
	done      bool

	given   map[instanceID]string    // host to which the epoch was assigned
	made    map[instanceID]bool      // the instance has been created
	ran     map[instanceID]bool      // the instance has run
	highest map[string]uint64        // by guest: the highest epoch that has run
	barred  map[[2]string]uint64     // by guest and host: highest epoch that must never run again
	wanted  map[string]time.Duration // by guest: since when it should be running
	// host of each instance that was stopped for a lost lease, until it is known whether that was necessary
	stops map[instanceID]string

	leaseBook
	claimBook
	healthBook
	restartBook
	diskBook
	share map[[2]string]bool // by guest and host: the guest was allowed to join its redundant partner on that host

	restored time.Duration // simulated time of the last command that brought a host or guest back into service, or 0
	drilled  time.Duration // latest simulated time at which a drill was in progress
	settled  time.Duration // simulated time since which the cluster has been in its desired state
}

type instanceID struct {
	guest string
	epoch uint64
}

func (c *checker) init(w *World) {
	*c = checker{
		w:           w,
		given:       map[instanceID]string{},
		made:        map[instanceID]bool{},
		ran:         map[instanceID]bool{},
		highest:     map[string]uint64{},
		barred:      map[[2]string]uint64{},
		wanted:      map[string]time.Duration{},
		stops:       map[instanceID]string{},
		leaseBook:   newLeaseBook(),
		claimBook:   newClaimBook(),
		healthBook:  healthBook{},
		restartBook: restartBook{},
		diskBook:    diskBook{},
		share:       map[[2]string]bool{},
	}
}

// fail reports the violation of an invariant that holds while the site has one Raft log.
func (c *checker) fail(format string, args ...any) {
	if !c.twoLogs() {
		c.report(format, args...)
	}
}

func (c *checker) report(format string, args ...any) {
	if c.violation == nil {
		c.violation = fmt.Errorf("at %.4f s: %s", c.w.now.Seconds(), fmt.Sprintf(format, args...))
		c.w.logf("!", "VIOLATION: %s", fmt.Sprintf(format, args...))
	}
}

// created checks that no instance with the epoch of p was created before, and that the host holds a lease.
func (c *checker) created(p *proc) {
	id := instanceID{p.guest, p.epoch}
	if c.made[id] {
		c.fail("instance %s is created a second time, on %s", p, p.h.name)
	}
	c.made[id] = true
	c.createdLeased(p)
}

// runs is called when the vCPUs of p start to run. It checks that:
//
//   - no other instance of the guest runs anywhere;
//   - p has all of its memory;
//   - the cluster state assigned this epoch to this host and has not revoked it;
//   - an epoch that runs for the first time is higher than all epochs that ran before;
//   - no partner from the redundancy group runs on this host, unless checkSharing has allowed that.
func (c *checker) runs(p *proc) {
	id := instanceID{p.guest, p.epoch}
	if p.void {
		return // see checker.claims
	}
	for _, o := range c.running(p.guest) {
		if o != p && !o.void {
			c.fail("two instances run: %s on %s and %s on %s", p, p.h.name, o, o.h.name)
		}
	}
	c.runsOnDisk(p)
	if !p.loaded {
		c.fail("%s runs on %s before it has all of its memory", p, p.h.name)
	}
	if c.given[id] != p.h.name {
		c.fail("%s runs on %s, but was assigned to %q", p, p.h.name, c.given[id])
	}
	// A start without a quorum may repeat an epoch that a restart on the same host has replaced.
	repeats := p.alone && c.w.log.state().Guests[p.guest].MayRun[p.h.name] >= p.epoch
	if !repeats && c.barred[[2]string{p.guest, p.h.name}] >= p.epoch {
		c.fail("%s runs on %s after it was declared stopped", p, p.h.name)
	}
	if !repeats && !c.ran[id] && p.epoch <= c.highest[p.guest] {
		c.fail("%s runs for the first time after epoch %d had run", p, c.highest[p.guest])
	}
	c.ran[id], c.highest[p.guest] = true, max(c.highest[p.guest], p.epoch)
	for _, o := range p.h.procs {
		partners := o.guest != p.guest && groups[o.guest] != "" && groups[o.guest] == groups[p.guest]
		mayShare := c.share[[2]string{p.guest, p.h.name}] || c.share[[2]string{o.guest, p.h.name}]
		if partners && o.status == agent.Running && !mayShare && !o.void {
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

// applied checks an applied Raft entry. If the entry declares an instance stopped (removes it from MayRun), that
// instance must not be running and must never run again, regardless of who proposed the entry and with what evidence.
func (c *checker) applied(before, after replicated.State, cmd replicated.Command, r replicated.Result) {
	c.count(before, after, cmd)
	c.countDrill(before, after)
	c.classifyStops(after, cmd)
	c.checkMove(before, cmd, r)
	if r.OK() {
		c.checkEpoch(before, cmd)
		c.checkSharing(before, cmd)
		c.appliedToDisks(before, after, cmd)
		c.appliedToStandbys(after)
		c.checkGate(before, after, cmd)
		if cmd.BeginMove != nil {
			c.w.cancelSometimes(after.Moves[cmd.BeginMove.Guest])
		}
		c.checkStartCause(before, after, cmd)
		if cmd.SetLevel != nil {
			c.follows(after)
		}
		c.configured(before.Config, after.Config)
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
			c.fail("guest %s goes back from epoch %d (instance %d) to %d (instance %d)",
				name, was.Epoch, was.Instance, g.Epoch, g.Instance)
		}
		for host, epoch := range g.MayRun {
			if was.MayRun[host] != epoch {
				c.given[instanceID{name, epoch}] = host
			}
		}
		for host, epoch := range was.MayRun {
			if g.MayRun[host] != epoch {
				c.bar(name, host, epoch, cmd)
			}
		}
		for other := range after.Moves {
			if _, moving := after.Moves[name]; moving && other != name && groups[name] != "" &&
				groups[other] == groups[name] {
				c.fail("partners %s and %s move at the same time", name, other)
			}
		}
	}
}

// checkGate checks that an accepted command without Force does not stop, restart or move the last running guest
// of a redundancy group.
func (c *checker) checkGate(before, after replicated.State, cmd replicated.Command) {
	protects := func(s replicated.State, name string) bool {
		g := s.Guests[name]
		_, moving := s.Moves[name]
		return g.Ended() == "" && g.MayRun[g.Owner] == g.Instance && g.Owner != "" && !moving
	}
	if cmd.Force || cmd.SetPower == nil && cmd.BeginMove == nil ||
		cmd.BeginMove != nil && after.Moves[cmd.BeginMove.Guest].Override != nil ||
		before.Guests["main1"].Group == "" || before.Guests["main2"].Group == "" {
		return
	}
	if (protects(before, "main1") || protects(before, "main2")) && !protects(after, "main1") &&
		!protects(after, "main2") {
		c.fail("the last protection of a bay is interrupted without --force: %s", describe(cmd))
	}
}

// checkEpoch checks that an accepted Assign or BeginMove command names the guest's current epoch, and that a guest is
// moved only while it has exactly one instance.
func (c *checker) checkEpoch(before replicated.State, cmd replicated.Command) {
	guest, epoch := "", uint64(0)
	switch {
	case cmd.Assign != nil:
		guest, epoch = cmd.Assign.Guest, cmd.Assign.Epoch
	case cmd.BeginMove != nil:
		guest, epoch = cmd.BeginMove.Guest, cmd.BeginMove.Epoch
		if n := len(before.Guests[guest].MayRun); n != 1 {
			c.fail("guest %s is moved while %d instances may exist", guest, n)
		}
	default:
		return
	}
	if now := before.Guests[guest].Epoch; now != epoch {
		c.fail("a command for epoch %d of guest %s was accepted at epoch %d: %s", epoch, guest, now, describe(cmd))
	}
}

// snapshot encodes and decodes s, like a host that restores a Raft snapshot.
func (c *checker) snapshot(s replicated.State) replicated.State {
	b, err := s.Encode()
	if err != nil {
		c.fail("cannot encode the state: %v", err)
		return s
	}
	back, err := replicated.DecodeState(b)
	if err != nil {
		c.fail("cannot decode the snapshot: %v", err)
		return s
	}
	return back
}

// agree checks that hosts that applied the same entries hold equal states.
func (c *checker) agree(h *host, own, log replicated.State) {
	if !reflect.DeepEqual(own.Guests, log.Guests) || !reflect.DeepEqual(own.Hosts, log.Hosts) ||
		!reflect.DeepEqual(own.Moves, log.Moves) || !reflect.DeepEqual(own.Standbys, log.Standbys) {
		c.fail("the state of %s differs from the reference state at index %d", h.name, log.Index)
	}
}

func (c *checker) bar(guest, host string, epoch uint64, cmd replicated.Command) {
	c.barred[[2]string{guest, host}] = epoch
	gone := cmd.ReportStopped != nil || cmd.HostGone != nil
	for _, h := range c.w.machines(host) {
		for _, p := range h.procs {
			if p.void || p.alone && cmd.Assign != nil {
				continue // Assign is a restart on this host, which was proposed before the host lost the quorum
			}
			// The incoming instance of an earlier failed move never runs, and may remain on an isolated host.
			leftover := cmd.HostGone != nil && p.status == agent.Incoming && p.epoch < epoch
			if p.guest == guest && p.epoch <= epoch && (p.status == agent.Running || gone && !leftover) {
				c.fail("%s was declared stopped on %s by %s, but is %s", p, h.machine, describe(cmd), p.status)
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
		// Once the guest has run on a move's destination, its memory on the source is outdated. A destination that has
		// seen the guest run must therefore not cause a rollback to the source.
		d := c.w.host(m.To).d
		if end.Outcome == plan.RolledBack && cmd.ReportStopped != nil && d != nil &&
			d.saw[instanceID{guest, m.Epoch}] {
			c.fail("move %s was rolled back after a report from %s, where %s/%d has run", m.ID, m.To, guest, m.Epoch)
		}
		s := &c.w.Stats
		*map[plan.Outcome]*int{plan.Moved: &s.Moves, plan.RolledBack: &s.RolledBack,
			plan.Refused: &s.Refused, plan.Failed: &s.Failed,
			plan.Cancelled: &s.Cancelled}[end.Outcome]++
		if end.Cancelled != "" && end.Outcome == plan.Moved {
			s.CancelledTooLate++
		}
		if end.Standby && end.Outcome == plan.Moved {
			s.WarmMoves++
		}
		if end.Late {
			s.InDoubt++
		}
		if end.Outcome != plan.Moved {
			c.w.repeatFailedMove(end)
		}
	}
	if cmd.HostGone != nil && len(after.Events) > 0 {
		c.w.Stats.Failovers++
	}
}

// Slack returns the time that the cluster may take to recover after the last fault, in addition to the failover delay.
// It covers a boot (5 s), an election (3 s), two leases, one complete move with its retry, and one more move to put a
// redundant pair of guests back on different hosts.
func (w *World) Slack() time.Duration {
	t := w.longestTiming()
	return 8*time.Second + 2*t.Lease + t.PrepareLimit() + moveTimeout + runningWait + t.RetryMax + restoreAfter
}

// stableDuration is how long the cluster must stay in its desired state. It exceeds the longest message delay.
const stableDuration = 9 * time.Second

// checkConverged checks that the cluster converges after the last fault. Within the slack, every guest must run on
// exactly one host with no move in progress, and that must remain so.
func (c *checker) checkConverged() {
	if c.restored == 0 {
		if c.w.now > c.w.Faults+40*time.Second {
			c.fail("the cluster still accepts no commands 40 s after the last fault")
		}
		return
	}
	if !asRestored(c.w.log.state()) || c.w.restoreDisks() {
		c.restored, c.settled = 0, 0 // a delayed operator request has changed the desired state
		c.w.restore()
		return
	}
	problem := c.notConverged()
	switch {
	case problem == "" && c.settled == 0:
		c.settled = c.w.now
	case problem == "":
		c.converged = c.w.now > c.settled+stableDuration
		if c.done = c.converged && !c.w.testsIfLost(); c.converged && !c.done {
			c.testIfLost()
		}
	case c.w.now > c.restored+replicated.DrillSilence+longestDrill+c.w.Slack(),
		c.w.now > max(c.restored, c.drilled)+c.longest(c.w.longestTiming().FailoverDelay())+c.w.Slack():
		c.fail("the cluster did not converge: %s", problem)
	default:
		c.settled = 0
	}
}

func (c *checker) notConverged() string {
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
		return fmt.Sprintf("drill %d is still in progress", state.Drill.Number)
	}
	return cmp.Or(c.notSeparated(), c.notReplicated(), c.notWarm())
}

func guests(s replicated.State) (list []string) {
	for name := range s.Guests {
		list = append(list, name)
	}
	slices.Sort(list)
	return list
}
