package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Reason why a guest cannot go somewhere, or does not go now.
type Reason struct {
	// Name is the code with which the log refuses the same, where it does.
	Name string `json:"name"`
	Text string `json:"text"`
	// Help says what would change it; "" when nothing has to be done.
	Help string `json:"help,omitempty"`
	// Transient: it ends by itself, as a partner's move does.
	Transient bool `json:"transient,omitempty"`
	// Overridable by a person who orders the move of that guest to that host.
	Overridable bool `json:"overridable,omitempty"`
}

// String is the text with its help.
func (r Reason) String() string {
	if r.Help == "" {
		return r.Text
	}
	return r.Text + " (" + r.Help + ")"
}

// rule is one reason: when it holds, and how it is said.
type rule struct {
	name  string
	holds func(pair) bool
	says  func(pair) Reason
}

func (p pair) reasons(rules []rule) (list []Reason) {
	for _, r := range rules {
		if r.holds(p) {
			reason := r.says(p)
			reason.Name = r.name
			list = append(list, reason)
		}
	}
	return list
}

// blocked is whether any rule holds, without saying which.
func (p pair) blocked(rules []rule) bool {
	for _, r := range rules {
		if r.holds(p) {
			return true
		}
	}
	return false
}

// guestRules concern the guest, wherever it would go. They do not look at pair.h.
var guestRules = []rule{
	{"not-running", func(p pair) bool { return !p.g.WantRunning }, func(p pair) Reason {
		return Reason{Text: "it is ordered to be stopped", Help: "`bumpless start " + p.g.Name + "`"}
	}},
	{"moving", func(p pair) bool { return p.moving[p.g.Name] != nil }, func(p pair) Reason {
		m := p.moving[p.g.Name]
		return Reason{Text: fmt.Sprintf("move %s to %s is %s", m.ID, m.To, m.Phase), Transient: true}
	}},
	{"not-running", func(p pair) bool {
		return p.moving[p.g.Name] == nil && p.g.WantRunning && len(p.g.On) > 0 && !p.g.Settled
	}, func(p pair) Reason {
		return Reason{Text: "it does not run in exactly one known place: a copy may exist on " + strings.Join(p.g.On, " and "), Help: "see `bumpless explain " + p.g.Name + "`", Transient: true}
	}},
	{"partner-moving", func(p pair) bool { return p.runs() && p.movingPartner() != nil }, func(p pair) Reason {
		m := p.movingPartner()
		return Reason{Text: fmt.Sprintf("its partner %s of group %s is being moved (move %s)", m.Guest, p.g.Group, m.ID), Transient: true}
	}},
	{"partner-down", func(p pair) bool { return p.runs() && p.stoppedPartner() != nil }, func(p pair) Reason {
		o := p.stoppedPartner()
		return Reason{Text: fmt.Sprintf("its partner %s in group %s does not run", o.Name, p.g.Group),
			Help: fmt.Sprintf("see `bumpless explain %s`; an ENGINEER may pass --force", o.Name)}
	}},
	{"host-device", func(p pair) bool { return p.runs() && p.g.Tied }, func(p pair) Reason {
		return Reason{Text: "it has a device of host " + p.g.Owner + ", and cannot move while it runs", Help: fmt.Sprintf("`bumpless stop %s`, and `bumpless start %s` when that host is out of service", p.g.Name, p.g.Name)}
	}},
	{"not-running", func(p pair) bool { return p.runs() && p.g.Restarting }, func(pair) Reason {
		return Reason{Text: "it is being restarted", Transient: true}
	}},
	{"not-running", func(p pair) bool { return p.g.Paused }, func(p pair) Reason {
		return Reason{Text: "it is paused", Help: "`bumpless unpause " + p.g.Name + "`"}
	}},
	{"unmovable", func(p pair) bool { return p.runs() && p.g.Unmovable != "" }, func(p pair) Reason {
		return Reason{Text: p.g.Unmovable}
	}},
	{"refused", pair.refusedBefore, func(p pair) Reason {
		m := p.last()
		return Reason{Text: "move " + m.ID + " was refused: " + m.Why, Help: "not tried again until an order, a host or a guest changes (or drain is ordered again)", Overridable: true}
	}},
	{"back-off", func(p pair) bool { return p.pauseLeft() > 0 }, func(p pair) Reason {
		m := p.last()
		return Reason{Text: fmt.Sprintf("move %s ended in %s: %s; try %d comes after a pause", m.ID, m.Outcome, m.Why, p.g.Tries+1), Transient: true, Overridable: true}
	}},
}

const partnerThere = "anti-affinity"

// hostRules concern the host as the guest's place.
var hostRules = []rule{
	{"already-exists", func(p pair) bool { return p.h.Name == p.g.Owner }, func(pair) Reason { return Reason{Text: "the guest is there"} }},
	{"not-in-service", func(p pair) bool { return !p.h.Server }, func(pair) Reason { return Reason{Text: "runs no guests"} }},
	{"wrong-hypervisor", func(p pair) bool { return p.h.Server && p.h.Hypervisor != p.g.Hypervisor }, func(p pair) Reason {
		return Reason{Text: fmt.Sprintf("runs %s, the guest is made for %s", HypervisorName(p.h.Hypervisor), HypervisorName(p.g.Hypervisor))}
	}},
	{"disk-elsewhere", func(p pair) bool {
		return p.g.Owner == "" && p.g.DiskHost != "" && p.g.DiskHost != p.h.Name && p.g.ReplicaHost != p.h.Name
	}, func(p pair) Reason {
		r := Reason{Text: "what the guest wrote to its local disk is on host " + p.g.DiskHost + " only", Help: "bring that host back"}
		if p.g.StaleReplicaHost == p.h.Name {
			r.Text = fmt.Sprintf("it has the guest's local disk as it was on %s; what was written since is on host %s only", time.UnixMilli(p.g.OldSinceMs).UTC().Format("2006-01-02 15:04:05 MST"), p.g.DiskHost)
			r.Help += fmt.Sprintf("; if it is lost for good, `bumpless guest use-replica %s` goes on with the old disk", p.g.Name)
		}
		return r
	}},
	{"not-in-service", func(p pair) bool { return p.h.Service != "" }, func(p pair) Reason {
		help := "`bumpless resume " + p.h.Name + "`"
		if p.h.Service == "removed" {
			help = "`bumpless host add " + p.h.Name + "`"
		}
		return Reason{Text: "out of service", Help: help}
	}},
	{"no-contact", func(p pair) bool { return !p.h.Contact }, func(pair) Reason {
		return Reason{Text: "no fresh contact", Help: "see `bumpless status`"}
	}},
	{partnerThere, func(p pair) bool { return p.partner() != nil }, func(p pair) Reason {
		return Reason{Text: "a partner of redundancy group " + p.g.Group + " is there", Help: "a further server would take it"}
	}},
	{"insufficient-resources", func(p pair) bool { return p.h.MemoryMiB > 0 && p.freeMiB() < p.g.MemoryMiB }, func(p pair) Reason {
		return Reason{Text: fmt.Sprintf("%d MiB free, %d MiB needed", p.freeMiB(), p.g.MemoryMiB), Help: "move or stop another guest of that host"}
	}},
	{"unhealthy", func(p pair) bool { return p.g.Owner != "" && p.h.Health.Bad() }, func(p pair) Reason {
		return Reason{Text: p.h.Health.String(), Help: fmt.Sprintf("see `bumpless health %s`; `bumpless move %s %s` moves it all the same", p.h.Name, p.g.Name, p.h.Name), Overridable: true}
	}},
}

// partnersShare are the hostRules for a guest that may go to its partner's host.
var partnersShare = slices.DeleteFunc(slices.Clone(hostRules), func(r rule) bool { return r.name == partnerThere })

// runs: the guest runs, and would be moved; otherwise it would be started.
func (p pair) runs() bool { return p.g.Owner != "" }

func (p pair) movingPartner() *Move {
	for _, o := range p.partners() {
		if m := p.moving[o.Name]; m != nil {
			return m
		}
	}
	return nil
}

func (p pair) stoppedPartner() *Guest {
	for _, o := range p.partners() {
		if o.WantRunning && len(o.On) == 0 || o.Paused {
			return o
		}
	}
	return nil
}

func (p pair) partners() (list []*Guest) {
	if p.g.Group == "" {
		return nil
	}
	for _, o := range p.groups[p.g.Group] {
		if o.Name != p.g.Name {
			list = append(list, o)
		}
	}
	return list
}
