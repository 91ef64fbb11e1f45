package sim

import (
	"fmt"
	"time"

	"bumpless/ha/replicated"
)

// ports returns the MAC addresses of the machine. All machines have a virtual port to the BMC with the same address.
func (h *host) ports() []string { return []string{h.machine, h.machine + "-b", "usb"} }

// replaceMachine simulates an operator who runs `host token --replace` for a server that has failed.
func replaceMachine(w *World, h *host) {
	if h.role != replicated.Server || len(w.hosts) > 3 || w.Disks {
		return
	}
	powerCut(w, h)
	for _, t := range []time.Duration{4 * time.Second, 7 * time.Second, 12 * time.Second} {
		w.after(t, func() {
			if leader := w.log.leader; w.faulty() && !h.on && len(w.hosts) == 3 && leader != nil && leader.d != nil {
				confirmOff(w, h)
				c := replicated.ReplaceHost{Host: h.name, Members: []string{h.identity().Member}}
				leader.d.submit(replicated.Command{By: engineer, ReplaceHost: &c}, true,
					func(bool, replicated.Result) {})
			}
		})
	}
}

// installReplacement gives the host a new machine. The retired machine becomes a spare, and is switched on by mistake.
func (w *World) installReplacement(h *host) {
	h.powerOff("replaced")
	w.Stats.Replaced++
	if len(w.hosts) == 3 && w.faulty() {
		s := w.addSpare(h)
		s.machine, s.boots, s.retired = h.machine, h.boots, true
		s.powerOn()
	}
	h.machine = fmt.Sprintf("replacement%d-%s", w.Stats.Replaced, h.name)
	clear(h.claims)
	if w.check.restored != 0 {
		w.check.restored = w.now // the command was delayed until after the faults
	}
	w.after(w.often(3*time.Second, 15*time.Second), h.powerOn)
}
