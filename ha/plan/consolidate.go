package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// leastVoters is the number of voters that must remain when a host sleeps, so that one more of them may fail.
	leastVoters = 3
	// wakeAt is the utilization of any awake server at which a sleeping server is powered on. It is well below the
	// overload threshold (hot), because booting takes minutes.
	wakeAt = 0.5
	// restsFor is how long a server must be in service before it may be switched off again to save power, as a multiple
	// of Automation.LoadOver.
	restsFor = 12
)

// consolidateNext proposes to power off a host to save power. It requires that all servers are idle and that the
// remaining servers can tolerate one more failure.
func (s *site) consolidateNext() []Proposal {
	var left []*place
	for i := range s.Hosts {
		h := s.places[s.Hosts[i].Name]
		switch {
		case h.Sleep == Emptying || h.Sleep == Waking:
			return nil
		case !h.Server && h.Service != Removed && (h.Unreachable || h.Service != InService):
			return nil // wakeNext would wake the host again
		case !h.Server || h.Service != InService:
			continue
		case h.Temperature() != "cold" || h.Health.State != OK:
			return nil
		}
		left = append(left, h)
	}
	if len(left) < 3 || s.awakeVoters()-1 < leastVoters { // redundancy needs two remaining servers
		return nil
	}
	slices.SortStableFunc(left, func(a, b *place) int {
		return cmp.Or(btoi(a.Name == s.Leader)-btoi(b.Name == s.Leader), btoi(b.Wakes)-btoi(a.Wakes),
			a.usedMiB-b.usedMiB)
	})
	h, left := left[0], left[1:]
	if !s.fitWithoutOne(left) || !s.mayEmpty(h) {
		return nil
	}
	return []Proposal{{Situation: Consolidate, From: h.Name, Mode: s.Automation.Mode(Consolidate),
		Reason: fmt.Sprintf("%s: all servers are idle, and %d of them are enough, even if one fails",
			Consolidate, len(left))}}
}

// awakeVoters returns the number of members of the site that are neither asleep nor about to sleep.
func (s *site) awakeVoters() (n int) {
	for i := range s.Hosts {
		if h := &s.Hosts[i]; h.Service != Removed && (h.Sleep == "" || h.Sleep == Waking) {
			n++
		}
	}
	return n
}

// mayEmpty reports whether h has been in service long enough and all of its guests can leave. The leader only powers
// off a host automatically if it can also power the host on again.
func (s *site) mayEmpty(h *place) bool {
	if h.WellFor < restsFor*s.Automation.LoadOver() || !h.Wakes && s.Automation.Mode(Consolidate) == Act {
		return false
	}
	for _, g := range s.on[h.Name] {
		if to := s.best(g); to == nil || !(pair{s, g, to}).takesApart() || (pair{s, g, h}).blocked(guestRules) {
			return false
		}
	}
	return true
}

// wakeNext proposes to wake a sleeping host before the site needs it.
func (s *site) wakeNext() []Proposal {
	var asleep *place
	var awake []*place
	why := ""
	for i := range s.Hosts {
		h := s.places[s.Hosts[i].Name]
		switch {
		case h.Service == Removed:
			continue
		case !h.Server:
			if h.Unreachable || h.Service != InService {
				why = "the quorum needs its vote, because witness " + h.Name + " is missing"
			}
			continue
		case h.Sleep != "":
			if h.Sleep != Waking && asleep == nil {
				asleep = h
			}
			continue
		case h.Service != InService:
			why = "host " + h.Name + " is out of service"
		case !h.Contact:
			why = "host " + h.Name + " is unreachable"
		case h.Health.Bad():
			why = "host " + h.Name + " is " + h.Health.String()
		case h.busy(Load{}) > wakeAt:
			why = fmt.Sprintf("host %s is at %.0f %% load", h.Name, 100*h.busy(Load{}))
		}
		awake = append(awake, h)
	}
	if asleep == nil || s.LeaderFor <= 2*s.Lease+time.Second { // a new leader may not have seen every host yet
		return nil
	}
	if why == "" && s.awakeVoters() < leastVoters {
		why = "the quorum needs its vote, because it could not tolerate the loss of another host"
	}
	if why == "" && !s.fitWithoutOne(awake) {
		why = "the remaining servers could not tolerate another server failure"
	}
	if why == "" {
		return nil
	}
	return []Proposal{{Situation: Wake, From: asleep.Name, Mode: Act, Reason: fmt.Sprintf("%s: %s", Wake, why)}}
}

// fitWithoutOne reports whether all guests fit on the given hosts after the largest of those hosts fails.
func (s *site) fitWithoutOne(hosts []*place) bool {
	room, largest, need := 0, 0, 0
	for _, h := range hosts {
		room, largest = room+h.MemoryMiB, max(largest, h.MemoryMiB)
	}
	for i := range s.Guests {
		g := &s.Guests[i]
		if !g.WantRunning {
			continue
		}
		need += g.MemoryMiB
		all, kept := 0, 0 // the servers that could run g
		for _, h := range s.places {
			if !(pair{s, g, h}).fit().Blocked(ByDesign | Lacking) {
				all, kept = all+1, kept+btoi(slices.Contains(hosts, h))
			}
		}
		if kept < min(all, 2) {
			return false
		}
	}
	for _, g := range s.groups {
		if len(g) > len(hosts)-1 {
			return false
		}
	}
	return need <= (room-largest)*9/10 // 10 % margin, because a guest cannot be split across hosts
}
