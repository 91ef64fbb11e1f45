package sim

import (
	"maps"
	"slices"
	"time"

	"bumpless/ha/replicated"
)

// A spare is a second machine with the name, disk and certificate of a host. It was restored from that host's image
// and powered on by mistake. It has no vote, because the simulator does not model a duplicated Raft voter.

// machines returns the host with the given name, and its spare if the spare is on.
func (w *World) machines(name string) (list []*host) {
	for i, h := range w.hosts {
		if h.name == name && (i < 3 || h.on) {
			list = append(list, h)
		}
	}
	return list
}

// fenced returns the machine that the host's fence device controls, which may be the host or its spare. It is the one
// that the cluster currently accepts under that name, as if the device had been moved along with the disk.
func (w *World) fenced(name string) *host {
	for _, h := range w.machines(name) {
		if slices.Contains(w.log.state().Hosts[name].Hardware, h.machine) {
			return h
		}
	}
	return w.host(name)
}

// spareOn powers on a spare of the host for a while, at most once per run.
func spareOn(w *World, h *host) {
	if h.role != replicated.Server || h.spare || len(w.hosts) > 3 || w.Disks { // a cloned disk has valid marks
		return
	}
	w.Stats.Spares++
	w.logf(h.name, "a second machine starts with a clone of its disk")
	w.addSpare(h).powerOn()
}

// addSpare adds a machine with a copy of the host's disk. An operator switches it off after a while.
func (w *World) addSpare(h *host) *host {
	s := &host{
		w:       w,
		name:    h.name,
		role:    h.role,
		machine: "spare-" + h.name,
		spare:   true,
		release: h.release,
		raft:    h.raft,
		saved:   h.saved,
		claims:  maps.Clone(h.claims),
	}
	s.raft.leads, s.raft.applied = 0, max(0, s.raft.applied-w.rng.IntN(20))
	w.hosts = append(w.hosts, s)
	w.after(w.between(3*time.Second, 30*time.Second), func() { s.powerOff("switched off by an operator") })
	return s
}

// withoutSpares simulates an operator who switches the spare off and restarts the original host. World.confirmOff
// later confirms that the spare is off.
func (w *World) withoutSpares() {
	for _, s := range w.hosts {
		if s.spare {
			s.powerOff("switched off by an operator")
			w.host(s.name).powerOff("restarted by an operator")
			w.replaced = w.host(s.name)
		}
	}
}

// confirmOff proposes the operator's confirmation that the spare is off. It reports whether it must be called again,
// which is the case until the confirmation is applied or the original host is admitted again.
func (w *World) confirmOff() (open bool) {
	h, leader := w.replaced, w.log.leader
	state := w.log.state()
	if h == nil || state.Hosts[h.name].Boot == h.boot() {
		return false
	}
	instances := map[string]uint64{}
	for name, g := range state.Guests {
		if tag, may := g.MayRun[h.name]; may {
			instances[name] = tag
		}
	}
	if len(instances) > 0 && leader != nil && leader.d != nil && len(h.procs) == 0 {
		w.voidClaims(h.name)
		leader.d.submit(replicated.Command{
			By: replicated.Requester{Name: "engineer", Role: "ENGINEER"},
			HostGone: &replicated.HostGone{
				Host:      h.name,
				Proof:     replicated.ConfirmedOff,
				Instances: instances,
				Detail:    "switched off by an operator",
			},
		}, true, func(bool, replicated.Result) {})
	}
	return len(instances) > 0
}
