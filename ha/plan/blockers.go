package plan

import (
	"fmt"
	"slices"
	"strings"
)

// Reason explains why a guest cannot go to a host, or cannot move now.
type Reason struct {
	// Name identifies the rule. If package replicated enforces the same rule, Name equals its refusal code.
	Name string `json:"name"`
	Text string `json:"text"`
	// Help describes what the operator can do. It is "" if no action is needed.
	Help string `json:"help,omitempty"`
	// Transient is true if the obstacle to a move goes away without operator action. An example is a move of the
	// guest's redundant partner that is still in progress.
	Transient bool `json:"transient,omitempty"`
	// Overridable is true if an explicit request to move this guest to this host overrides the reason.
	Overridable bool `json:"overridable,omitempty"`
}

// String returns the text, followed by the help in parentheses.
func (r Reason) String() string {
	if r.Help == "" {
		return r.Text
	}
	return r.Text + " (" + r.Help + ")"
}

// rule is a condition that blocks a placement, together with its explanation.
type rule struct {
	name    string
	holds   func(pair) bool
	explain func(pair) Reason
}

func (p pair) reasons(rules []rule) (list []Reason) {
	for _, r := range rules {
		if r.holds(p) {
			reason := r.explain(p)
			reason.Name = r.name
			list = append(list, reason)
		}
	}
	return list
}

// blocked reports whether any of the rules applies to p.
func (p pair) blocked(rules []rule) bool {
	for _, r := range rules {
		if r.holds(p) {
			return true
		}
	}
	return false
}

// guestRules block a guest regardless of the destination. They do not use pair.h.
var guestRules = []rule{
	{"not-running", func(p pair) bool { return !p.g.WantRunning }, func(p pair) Reason {
		return Reason{Text: "a user has stopped it", Help: "run `bumpless guest start " + p.g.Name + "`"}
	}},
	{"moving", func(p pair) bool { return p.moving[p.g.Name] != nil }, func(p pair) Reason {
		m := p.moving[p.g.Name]
		return Reason{
			Text:      fmt.Sprintf("the guest is being moved to host %s (move %s, phase %s)", m.To, m.ID, m.Phase),
			Transient: true,
		}
	}},
	{"not-running", func(p pair) bool {
		return p.moving[p.g.Name] == nil && p.g.WantRunning && len(p.g.On) > 0 && !p.g.Settled
	}, func(p pair) Reason {
		return Reason{
			Text:      "its location is not settled: an instance may exist on " + strings.Join(p.g.On, " and "),
			Help:      "see `bumpless guest show " + p.g.Name + "`",
			Transient: true,
		}
	}},
	{"partner-moving", func(p pair) bool { return p.runs() && p.movingPartner() != nil }, func(p pair) Reason {
		m := p.movingPartner()
		return Reason{
			Text:      fmt.Sprintf("its partner %s of group %s is being moved (move %s)", m.Guest, p.g.Group, m.ID),
			Transient: true,
		}
	}},
	{"partner-down", func(p pair) bool { return p.runs() && p.stoppedPartner() != nil }, func(p pair) Reason {
		o := p.stoppedPartner()
		return Reason{Text: fmt.Sprintf("its partner %s in group %s does not run", o.Name, p.g.Group),
			Help: fmt.Sprintf("see `bumpless guest show %s`; an ENGINEER may pass --force", o.Name)}
	}},
	{"host-device", func(p pair) bool { return p.runs() && p.g.Tied }, func(p pair) Reason {
		return Reason{
			Text: "it uses a device of host " + p.g.Owner + ", so it cannot move while it runs",
			Help: fmt.Sprintf("run `bumpless guest stop %s`, "+
				"then `bumpless guest start %s` once that host is out of service",
				p.g.Name, p.g.Name),
		}
	}},
	{"not-running", func(p pair) bool { return p.runs() && p.g.Restarting }, func(pair) Reason {
		return Reason{Text: "it is being restarted", Transient: true}
	}},
	{"unmovable", func(p pair) bool { return p.runs() && p.g.Unmovable != "" }, func(p pair) Reason {
		return Reason{Text: p.g.Unmovable}
	}},
	{"refused", pair.refusedBefore, func(p pair) Reason {
		m := p.last()
		return Reason{
			Text:        "move " + m.ID + " was refused: " + m.Why,
			Help:        "the move is retried when a host or a guest changes, or when you repeat the drain",
			Overridable: true,
		}
	}},
	{"cancelled", pair.cancelled, func(p pair) Reason {
		return Reason{
			Text:        p.last().Why,
			Help:        "repeat the drain, or move the guest with `bumpless guest move`",
			Overridable: true,
		}
	}},
	{"back-off", func(p pair) bool { return p.pauseLeft() > 0 }, func(p pair) Reason {
		m := p.last()
		return Reason{
			Text: fmt.Sprintf("move %s ended as %s: %s; attempt %d follows after a delay",
				m.ID, m.Outcome, m.Why, p.g.Tries+1),
			Transient:   true,
			Overridable: true,
		}
	}},
}

// hostRules exclude a particular host as the guest's destination, even if the guest would fit there.
var hostRules = []rule{
	{"already-exists", func(p pair) bool { return p.h.Name == p.g.Owner }, func(pair) Reason {
		return Reason{Text: "the guest already runs there"}
	}},
	{"disk-fault", func(p pair) bool { return p.g.Owner == "" && p.g.diskFault(p.h.Name) != nil }, func(p pair) Reason {
		f := p.g.diskFault(p.h.Name)
		return Reason{Text: f.Text, Help: f.Help}
	}},
	{"disk-elsewhere", func(p pair) bool {
		return p.g.Owner == "" && p.g.DiskHost != "" && p.g.DiskHost != p.h.Name && p.g.ReplicaHost != p.h.Name
	}, pair.diskElsewhere},
	{"disk-elsewhere", pair.replicaDiffers, func(p pair) Reason {
		return Reason{
			Text: p.g.ReplicaFlaw,
			Help: fmt.Sprintf("if the replica is sound, run `bumpless guest move %s %s --force`", p.g.Name,
				p.h.Name),
			Overridable: true,
		}
	}},
	{"no-contact", func(p pair) bool { return !p.h.Contact }, func(pair) Reason {
		return Reason{Text: "unreachable", Help: "see `bumpless status`"}
	}},
	{"unhealthy", func(p pair) bool { return p.runs() && p.h.Health.State == Failing }, func(p pair) Reason {
		return Reason{
			Text: p.h.Health.String(),
			Help: fmt.Sprintf("see `bumpless host show %s`; to move the guest anyway, run `bumpless guest move %s %s`",
				p.h.Name, p.g.Name, p.h.Name),
			Overridable: true,
		}
	}},
}

// runs reports whether the guest has a host, in which case placing it means a move and not a start.
func (p pair) runs() bool { return p.g.Owner != "" }

func (p pair) movingPartner() *Move {
	for _, o := range p.partners() {
		if m := p.moving[o.Name]; m != nil {
			return m
		}
	}
	return nil
}

// stoppedPartner returns another guest of this guest's redundancy group if no other guest of the group is running. It
// returns nil if the drain of the guest's host was forced.
func (p pair) stoppedPartner() *Guest {
	runs := func(o *Guest) bool {
		return o.WantRunning && slices.Contains(o.On, o.Owner) && !o.Restarting
	}
	if partners := p.partners(); len(partners) > 0 && !p.g.Forced && !slices.ContainsFunc(partners, runs) {
		return partners[0]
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
