package sim

import (
	"slices"
	"time"

	"bumpless/ha/replicated"
)

// A spare is a second machine with the name, disk and certificate of a host: it was
// restored from that host's image, and somebody switched it on. It has no vote here:
// what raft makes of a voter that exists twice is not simulated.

// machines that answer to the name and are on; the host itself always.
func (w *World) machines(name string) (list []*host) {
	for i, h := range w.hosts {
		if h.name == name && (i < 3 || h.on) {
			list = append(list, h)
		}
	}
	return list
}

// fenced is the machine that the fence device of a host switches: the one that is
// admitted, as if the device had been moved along with the disk.
func (w *World) fenced(name string) *host {
	for _, h := range w.machines(name) {
		if slices.Contains(w.log.state().Hosts[name].Hardware, h.machine) {
			return h
		}
	}
	return w.host(name)
}

// spareOn switches a spare of the host on for a while, once in a run.
func spareOn(w *World, h *host) {
	if h.role != replicated.Server || h.spare || len(w.hosts) > 3 {
		return
	}
	s := &host{w: w, name: h.name, role: h.role, machine: "spare-" + h.name, spare: true, release: h.release, raft: h.raft, saved: h.saved}
	s.raft.leads, s.raft.applied = 0, max(0, s.raft.applied-w.rng.IntN(20))
	w.hosts = append(w.hosts, s)
	w.Stats.Spares++
	w.say(h.name, "a second machine has its disk")
	s.powerOn()
	w.after(w.between(3*time.Second, 30*time.Second), func() { s.powerOff("switched off by a person") })
}

// withoutSpares: a person switches the spare off, restarts the host itself, and says
// that the machine which ran as this host is off.
func (w *World) withoutSpares() {
	for _, s := range w.hosts {
		if s.spare {
			s.powerOff("switched off by a person")
			w.host(s.name).powerOff("restarted by a person")
			w.replaced = w.host(s.name)
		}
	}
}

// confirmOff enters the person's word until the log has it, or the host has its
// place again.
func (w *World) confirmOff() (open bool) {
	h, leader := w.replaced, w.log.leader
	state := w.log.state()
	if h == nil || state.Hosts[h.name].Boot == h.boot() {
		return false
	}
	copies := map[string]uint64{}
	for name, g := range state.Guests {
		if tag, may := g.MayRun[h.name]; may {
			copies[name] = tag
		}
	}
	if len(copies) > 0 && leader != nil && leader.d != nil && len(h.procs) == 0 {
		leader.d.enter(replicated.Command{By: replicated.Requester{Name: "engineer", Role: "ENGINEER"},
			HostGone: &replicated.HostGone{Host: h.name, Proof: replicated.ConfirmedOff, Instances: copies, Detail: "a person has switched it off"}}, true, func(bool, replicated.Result) {})
	}
	return len(copies) > 0
}
