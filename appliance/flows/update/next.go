// Package update performs a rolling update of a site, one host at a time. It derives each step from the hosts' current
// state, so an interrupted update can be continued from any machine.
//
//	in service --drain--> empty --install--> installed --restart--> on trial --healthy--> good --resume--> in service
//
// It starts on a host only while the site is fully redundant (api.Redundancy). So after each server it waits until the
// partners are apart and able to trip, and the replicas are in sync. It stops at the first unexpected condition.
// Each host records which update took it out of service. If a user has drained a host, the host stays drained and the
// update does not proceed.
package update

import (
	"cmp"
	"fmt"
	"slices"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/image/bundle"
)

// Host is the state that one host reports.
type Host struct {
	Name     string       `json:"name"`
	Witness  bool         `json:"-"`
	Service  plan.Service `json:"service"`
	Sleep    plan.Sleep   `json:"sleep,omitempty"`
	Versions api.Versions `json:"versions"`
	Problem  string       `json:"problem,omitempty"` // why the host does not answer; "" if it does
	ByHand   bool         `json:"-"`                 // the host is not an appliance, and must be updated by hand
}

// Site is the state from which Next decides.
type Site struct {
	Target     string
	Downgrade  bool // Target may be older than a host's version
	Leader     string
	Hosts      []Host
	Guests     []api.Guest
	Redundancy api.Redundancy
	// DrainBlockers explains why a draining host still has guests.
	DrainBlockers string
}

// Action is what a step does.
type Action string

// The actions of an update.
const (
	Wait    Action = "wait"
	Drain   Action = "drain"
	Install Action = "install"
	Restart Action = "restart"
	Resume  Action = "resume"
	Done    Action = "done"
	Stop    Action = "stop"
)

// Step is one step of an update. Reason explains a Wait or a Stop.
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

// Next decides the next step.
func Next(s Site) Step {
	for _, h := range s.Hosts {
		if h.ByHand {
			return Step{Stop, h.Name, h.Problem}
		}
		if bundle.Older(s.Target, h.Versions.Good) && !s.Downgrade {
			return Step{Stop, h.Name, fmt.Sprintf("version %s is older than version %s on %s; "+
				"pass --downgrade if that is intended", s.Target, h.Versions.Good, h.Name)}
		}
		if slices.Contains(h.Versions.Refused, s.Target) && h.Versions.Trial != s.Target {
			return Step{Stop, h.Name,
				fmt.Sprintf("%s has rolled version %s back and runs %s: its `log` command shows why; "+
					"`host resume %s` returns it to service", h.Name, s.Target, h.Versions.Running, h.Name)}
		}
	}
	hosts := updateSequence(s)
	for _, h := range hosts {
		if h.takenOut(s.Target) {
			return Step{Stop, h.Name,
				fmt.Sprintf("%s was taken out of service, and not by this update: "+
					"run `host resume %s`, then run the update again", h.Name, h.Name)}
		}
		if h.inProgress(s.Target) {
			return s.stepFor(h)
		}
	}
	i := slices.IndexFunc(hosts, func(h Host) bool { return h.Versions.Good != s.Target })
	if len(hosts) == 2 && s.lacks(api.RedundancyIncomplete) && s.lacks(api.RedundancyNoVote) {
		// The second host gets its vote only together with the third host, so waiting does not help.
		if i < 0 {
			return Step{Action: Done}
		}
		return Step{Action: Stop, Reason: "the site has two hosts, and only the first host votes, so its restart would " +
			"cost the other host its quorum: add the third host with `bumpless host token`, then run the update again"}
	}
	// Waiting adds no host, and a machine with a newer release can join only after the update.
	if r := s.Redundancy.Ignoring(api.RedundancyIncomplete); !r.Redundant {
		return Step{Action: Wait, Reason: r.Missing()}
	}
	if i < 0 {
		return Step{Action: Done}
	}
	return s.stepFor(hosts[i])
}

// lacks reports whether the site is not redundant for the given reason.
func (s Site) lacks(code api.RedundancyCode) bool {
	return slices.ContainsFunc(s.Redundancy.Reasons, func(r api.RedundancyReason) bool { return r.Code == code })
}

// updateSequence returns the hosts in update sequence: first the witness, which has no guests, and the leader last.
func updateSequence(s Site) []Host {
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

// takenOut reports whether something other than this update has taken the host out of service.
func (h Host) takenOut(target string) bool {
	return h.Problem == "" && !h.Witness && h.Service != plan.InService && h.Versions.UpdatingTo != target
}

// inProgress reports whether the host is in the middle of its update, or does not answer.
func (h Host) inProgress(target string) bool {
	return h.Problem != "" || !h.Witness && h.Service != plan.InService || h.resumed(target) ||
		h.Versions.Trial == target || h.Versions.Installing
}

// resumed reports whether the updated host is back in service but is still marked as being updated (UpdatingTo).
func (h Host) resumed(target string) bool {
	return h.Versions.Good == target && h.Service == plan.InService && h.Versions.UpdatingTo != ""
}

// stepFor returns the next step for the host that is being updated.
func (s Site) stepFor(h Host) Step {
	v := h.Versions
	switch {
	case h.Problem != "":
		return Step{Wait, h.Name, h.Problem}
	case v.Good == s.Target && !h.Witness && h.Service != plan.InService, h.resumed(s.Target):
		return Step{Action: Resume, Host: h.Name}
	case v.Installing:
		return Step{Wait, h.Name, "the version is being written"}
	case v.Running == s.Target:
		return Step{Wait, h.Name, "the version is on trial"}
	case !h.Witness && h.Service == plan.InService:
		return Step{Action: Drain, Host: h.Name}
	case !h.Witness && (h.Service != plan.Maintenance || h.Sleep != ""):
		if s.DrainBlockers != "" {
			return Step{Wait, h.Name, "its guests are being moved away; " + s.DrainBlockers}
		}
		return Step{Wait, h.Name, "its guests are being moved away"}
	}
	if guest := s.guestAt(h.Name); guest != "" {
		return Step{Wait, h.Name, fmt.Sprintf("guest %s may still run there", guest)}
	}
	if v.Trial == s.Target {
		return Step{Action: Restart, Host: h.Name}
	}
	return Step{Action: Install, Host: h.Name}
}

// guestAt returns the name of a guest that may be on the host, or "" if there is none.
func (s Site) guestAt(host string) string {
	for _, g := range s.Guests {
		if g.Owner == host || slices.Contains(g.MayRun, host) || g.Move != "" && g.MoveTo == host {
			return g.Name
		}
	}
	return ""
}

// resynchronised returns how many bytes the resynchronisations in progress have covered.
func (s Site) resynchronised() (bytes int64) {
	for _, g := range s.Guests {
		if g.Replica != nil && !g.Replica.InSync {
			bytes += g.Replica.Progress.DoneBytes
		}
	}
	return bytes
}
