package sim

import (
	"fmt"
	"slices"
	"time"

	"bumpless/ha/agent"
)

// proc is one hypervisor process.
type proc struct {
	h            *host
	guest        string
	epoch        uint64
	status       agent.Status
	born         time.Duration
	freed        time.Duration // when the process stopped being stuck
	stuck        bool          // the process ignores kills and ends only with its host
	hidden       bool          // see LiesAboutDead
	hungUntil    time.Duration // its monitor does not respond until this time
	reported     agent.Status  // the status in the last scan that the agent has received
	lapsed       time.Duration // true end of a lease that the host lost while the process existed, or 0
	lapsedExpiry time.Duration // latest watchdog expiry that the lost lease allowed
	lapsedBy     *daemon       // the daemon that lost that lease
	exempt       bool          // may keep running without a lease; see agent.SetIsolation
	exemptAt     time.Duration // simulated time at which the field exempt last changed
	alone        bool          // was started without a quorum
	// was started without a quorum although the host had lost that right, and the cluster has not accepted it since
	void    bool
	pid     int           // distinguishes the processes that were started without a quorum
	resumed time.Duration // simulated time at which the vCPUs last began to run
	excused bool          // may run twice, because a superseded log allowed it; see checker.recovered
	ranOn   bool          // counted in Stats.RanIsolated
	// simulated time since which the daemon has known that the guest may run without a lease, or 0
	exemptKnown time.Duration
	arrived     bool          // the process was created for a move
	hung        bool          // the guest has hung or panicked
	doomed      bool          // a daemon has decided to kill the process because of a fault
	lastSign    time.Duration // when the guest was last seen working
	loaded      bool          // the process has all of the guest's memory
	shutDown    bool          // the guest has shut down gracefully
	mirror      mirror
	// simulated time since which the frames of this disowned process alternate with the frames of its successor, or 0
	twiceSince time.Duration
}

func (h *host) find(guest string, epoch uint64) *proc {
	for _, p := range h.procs {
		if p.guest == guest && p.epoch == epoch {
			return p
		}
	}
	return nil
}

func (h *host) anyOf(guest string) bool {
	return slices.ContainsFunc(h.procs, func(p *proc) bool { return p.guest == guest })
}

// create creates a hypervisor process. An incoming process does not run until it is resumed.
func (h *host) create(guest string, epoch uint64, incoming bool) *proc {
	p := &proc{h: h, guest: guest, epoch: epoch, status: agent.Incoming, loaded: !incoming, born: h.w.now}
	p.arrived = incoming
	h.procs = append(h.procs, p)
	h.w.check.created(p)
	if !incoming {
		h.w.Stats.Starts++
		p.run()
	}
	return p
}

func (h *host) remove(p *proc) {
	h.procs = slices.DeleteFunc(h.procs, func(q *proc) bool { return q == p })
	h.w.check.removed(p)
	p.stopsSending()
	p.status = ""
	h.w.logf(h.name, "%s is gone", p)
}

// kill terminates the guest's instances up to the given epoch. A stuck process survives.
func (h *host) kill(guest string, upTo uint64) { h.killChecked(guest, upTo, h.w.check.killed) }

// killChecked is like kill, and calls check for each process before it ends.
func (h *host) killChecked(guest string, upTo uint64, check func(*proc)) {
	for _, p := range slices.Clone(h.procs) {
		switch {
		case p.guest != guest || p.epoch > upTo:
		case p.stuck:
			p.hidden = h.w.Break == LiesAboutDead
			h.w.logf(h.name, "%s does not die", p)
		default:
			check(p)
			h.remove(p)
		}
	}
}

func (p *proc) String() string { return fmt.Sprintf("%s/%d", p.guest, p.epoch) }

// run starts the guest's vCPUs, by QMP `cont` or a cold start. QEMU does this for any paused process, regardless of
// the state of the move.
func (p *proc) run() {
	if p.status == agent.Running || p.status == agent.Panicked || p.status == "" {
		return
	}
	p.status, p.resumed = agent.Running, p.h.w.now
	p.h.w.logf(p.h.name, "%s RUNS", p)
	p.h.w.check.runs(p)
}

func (p *proc) pause() {
	if p.status == agent.Running {
		p.stopsSending()
		p.status = agent.Paused
		p.h.w.logf(p.h.name, "%s paused", p)
	}
}

// queryStatus returns the status that the process's monitor reports.
func (p *proc) queryStatus() agent.Status {
	if p.status == "" || p.h.w.now < p.hungUntil || !p.h.w.faultsEnded && p.h.w.chance(0.01) {
		return agent.Unclear
	}
	return p.status
}

// shutDown presses the guest's power button. Some operating systems ignore it.
func (d *daemon) shutDown(a agent.ShutDownGuest, end func()) {
	w := d.h.w
	if p := d.h.find(a.Guest, a.Epoch); p != nil && w.chance(0.7) {
		w.after(w.often(time.Second, 15*time.Second), func() { p.shutsDown() })
	}
	end()
}

// shutsDown ends the process after a graceful shutdown. It has no effect on a paused process.
func (p *proc) shutsDown() {
	if p.status == agent.Running && !p.stuck {
		p.h.w.Stats.ShutDowns++
		p.shutDown = true
		p.h.remove(p)
	}
}
