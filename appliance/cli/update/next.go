// Package update brings a whole site to a new version, one host at a time. What comes
// next is read from the hosts each time, so that an update goes on where it stopped,
// from any machine.
//
//	in service --turn, drain--> empty --send, install--> installed --restart--> on trial --healthy--> good --resume--> in service
//
// It begins with a host only while the site is fully redundant (api.Redundancy), and it
// stops at the first surprise. Each host keeps a note of the update that took it out of
// service: one that a person took out stays there, and nothing is begun meanwhile.
package update

import (
	"cmp"
	"fmt"
	"slices"

	"bumpless/appliance/api"
)

// Host of the site, as it says itself.
type Host struct {
	Name     string       `json:"name"`
	Witness  bool         `json:"-"`
	Service  string       `json:"service"` // in-service, draining, maintenance
	Versions api.Versions `json:"versions"`
	Problem  string       `json:"problem,omitempty"` // why it does not answer, "" when it does
	ByHand   bool         `json:"-"`                 // it was installed by hand, and is updated so
}

// Site is what is known before each step.
type Site struct {
	Target     string
	Leader     string
	Hosts      []Host
	Guests     []api.Guest
	Redundancy api.Redundancy
	// Stays is why guests of a host that is drained are still there.
	Stays string
}

// Action is what a step does.
type Action string

// Steps.
const (
	Wait    Action = "wait"
	Drain   Action = "drain"
	Install Action = "install"
	Restart Action = "restart"
	Resume  Action = "resume"
	Done    Action = "done"
	Stop    Action = "stop"
)

// Step is the next one. Why explains a Wait or a Stop.
type Step struct {
	Action Action `json:"action"`
	Host   string `json:"host,omitempty"`
	Reason string `json:"reason,omitempty"`
}

func (s Step) String() string {
	text := string(s.Action)
	if s.Host != "" {
		text = s.Host + ": " + text
	}
	if s.Reason != "" {
		text += ": " + s.Reason
	}
	return text
}

const (
	inService   = "in-service"
	draining    = "draining"
	maintenance = "maintenance"
)

// Next decides the next step.
func Next(s Site) Step {
	for _, h := range s.Hosts {
		if h.ByHand {
			return Step{Stop, h.Name, h.Problem}
		}
		if slices.Contains(h.Versions.Refused, s.Target) && h.Versions.Trial != s.Target {
			return Step{Stop, h.Name, fmt.Sprintf("%s has given version %s up and runs %s: its `log` says why; `resume %s` takes it back into service", h.Name, s.Target, h.Versions.Running, h.Name)}
		}
	}
	hosts := inOrder(s)
	for _, h := range hosts {
		if h.takenOut(s.Target) {
			return Step{Stop, h.Name, fmt.Sprintf("%s was taken out of service, and not by this update: `resume %s` takes it back, then give the same order again", h.Name, h.Name)}
		}
		if h.begun(s.Target) {
			return s.goOn(h)
		}
	}
	i := slices.IndexFunc(hosts, func(h Host) bool { return h.Versions.Good != s.Target })
	if !s.Redundancy.Redundant {
		return Step{Action: Wait, Reason: s.Redundancy.Missing()}
	}
	if i < 0 {
		return Step{Action: Done}
	}
	return s.goOn(hosts[i])
}

// inOrder: the witness first, which has no guest to lose; the leader last.
func inOrder(s Site) []Host {
	rank := func(h Host) int {
		switch {
		case h.Name == s.Leader:
			return 2
		case h.Witness:
			return 0
		}
		return 1
	}
	list := slices.Clone(s.Hosts)
	slices.SortStableFunc(list, func(a, b Host) int { return cmp.Compare(rank(a), rank(b)) })
	return list
}

// takenOut tells whether somebody else than this update took the host out of service.
func (h Host) takenOut(target string) bool {
	return h.Problem == "" && !h.Witness && h.Service != inService && h.Versions.UpdatingTo != target
}

// begun tells whether this host's turn is not over.
func (h Host) begun(target string) bool {
	return h.Problem != "" || !h.Witness && h.Service != inService || h.back(target) || h.Versions.Trial == target || h.Versions.Installing
}

// back tells whether the host is in service again, and its note is still there.
func (h Host) back(target string) bool {
	return h.Versions.Good == target && h.Service == inService && h.Versions.UpdatingTo != ""
}

// goOn with the one host whose turn it is.
func (s Site) goOn(h Host) Step {
	v := h.Versions
	switch {
	case h.Problem != "":
		return Step{Wait, h.Name, h.Problem}
	case v.Good == s.Target && !h.Witness && h.Service != inService, h.back(s.Target):
		return Step{Action: Resume, Host: h.Name}
	case v.Installing:
		return Step{Wait, h.Name, "the version is written"}
	case v.Running == s.Target:
		return Step{Wait, h.Name, "the version is on trial"}
	case !h.Witness && h.Service == inService:
		return Step{Action: Drain, Host: h.Name}
	case !h.Witness && h.Service != maintenance:
		if s.Stays != "" {
			return Step{Wait, h.Name, "its guests are moved away; " + s.Stays}
		}
		return Step{Wait, h.Name, "its guests are moved away"}
	}
	if guest := s.guestAt(h.Name); guest != "" {
		return Step{Wait, h.Name, fmt.Sprintf("guest %s may still run there", guest)}
	}
	if v.Trial == s.Target {
		return Step{Action: Restart, Host: h.Name}
	}
	return Step{Action: Install, Host: h.Name}
}

// guestAt names a guest that is not proved to be elsewhere.
func (s Site) guestAt(host string) string {
	for _, g := range s.Guests {
		if g.Owner == host || slices.Contains(g.MayRun, host) || g.Move != "" && g.MoveTo == host {
			return g.Name
		}
	}
	return ""
}
