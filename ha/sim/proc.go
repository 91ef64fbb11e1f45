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
	freed        time.Duration // when it could die again
	stuck        bool          // does not die (until the host does)
	hidden       bool          // see LiesAboutDead
	deaf         time.Duration // its monitor does not answer until then
	lapsed       time.Duration // true end of a lease that its host lost while it lived, 0: none
	lapsedExpiry time.Duration // by when the watchdog had to run out then
	lapsedBy     *daemon       // which lost it
	marked       bool          // to run on without a lease (agent.MarkIsolation)
	ranOn        bool          // counted in Stats.RanIsolated
	markKnown    time.Duration // true time since which its daemon has seen the mark, 0: it has not
	loaded       bool          // it has taken in its stream to the end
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

// create makes a process. An incoming one waits, stopped.
func (h *host) create(guest string, epoch uint64, incoming bool) *proc {
	p := &proc{h: h, guest: guest, epoch: epoch, status: agent.Incoming, loaded: !incoming, born: h.w.now}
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
	p.status = ""
	h.w.say(h.name, "%s is gone", p)
}

// kill ends every copy up to an epoch; one that is stuck stays.
func (h *host) kill(guest string, upTo uint64) {
	for _, p := range slices.Clone(h.procs) {
		switch {
		case p.guest != guest || p.epoch > upTo:
		case p.stuck:
			p.hidden = h.w.Break == LiesAboutDead
			h.w.say(h.name, "%s does not die", p)
		default:
			h.w.check.killed(p)
			h.remove(p)
		}
	}
}

func (p *proc) String() string { return fmt.Sprintf("%s/%d", p.guest, p.epoch) }

// run lets the guest run: `cont`, or a cold start. QEMU does it for any paused
// process, whatever the move's state.
func (p *proc) run() {
	if p.status == agent.Running || p.status == "" {
		return
	}
	p.status = agent.Running
	p.h.w.say(p.h.name, "%s RUNS", p)
	p.h.w.check.runs(p)
}

func (p *proc) pause() {
	if p.status == agent.Running {
		p.status = agent.Paused
		p.h.w.say(p.h.name, "%s paused", p)
	}
}

// look is what its monitor says.
func (p *proc) look() agent.Status {
	if p.status == "" || p.h.w.now < p.deaf || !p.h.w.calm && p.h.w.chance(0.01) {
		return agent.Unclear
	}
	return p.status
}

// shutDown presses the guest's power button. Some operating systems do not listen.
func (d *daemon) shutDown(a agent.ShutDownGuest, end func()) {
	w := d.h.w
	if p := d.h.find(a.Guest, a.Epoch); p != nil && w.chance(0.7) {
		w.after(w.often(time.Second, 15*time.Second), func() { p.shutsDown() })
	}
	end()
}

// shutsDown: the hypervisor's process ends by itself. A paused one does nothing.
func (p *proc) shutsDown() {
	if p.status == agent.Running && !p.stuck {
		p.h.w.Stats.ShutDowns++
		p.h.remove(p)
	}
}
