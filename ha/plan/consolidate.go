package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// leastVoters that are left without a sleeping host: one more of them may be lost.
	leastVoters = 3
	// wakeAt is the load of any other server at which a sleeping one is switched on: it takes
	// minutes to boot, and a host is overloaded from hot on.
	wakeAt = 0.5
	// restsFor so many times Automation.LoadOver a server is in service before it sleeps again.
	restsFor = 12
)

// consolidateNext finds a host that could be switched off to save power: the others are cold,
// and one more of them may still be lost.
func (s *site) consolidateNext() []Proposal {
	var left []*place
	voters := 0
	for i := range s.Hosts {
		h := s.places[s.Hosts[i].Name]
		if h.Service != "removed" && h.Sleep == "" {
			voters++
		}
		switch {
		case h.Sleep == "emptying" || h.Sleep == "waking":
			return nil
		case !h.Server || h.Service != "":
			continue
		case h.Temperature() != "cold" || h.Health.State != OK:
			return nil
		}
		left = append(left, h)
	}
	if len(left) < 3 || voters-1 < leastVoters { // redundancy needs two
		return nil
	}
	slices.SortStableFunc(left, func(a, b *place) int {
		return cmp.Or(btoi(a.Name == s.Leader)-btoi(b.Name == s.Leader), btoi(b.Wakes)-btoi(a.Wakes), a.usedMiB-b.usedMiB)
	})
	h, left := left[0], left[1:]
	if !s.fitWithoutOne(left) || !s.mayEmpty(h) {
		return nil
	}
	return []Proposal{{Situation: Consolidate, From: h.Name, Mode: s.Automation.Mode(Consolidate),
		Reason: fmt.Sprintf("%s: all servers are idle, and %d of them are enough, even if one of those fails", Consolidate, len(left))}}
}

// mayEmpty: the host has been in service for a while, and each of its guests can leave it. The leader
// switches off only what it can switch on again.
func (s *site) mayEmpty(h *place) bool {
	if h.WellFor < restsFor*s.Automation.LoadOver() || !h.Wakes && s.Automation.Mode(Consolidate) == Act {
		return false
	}
	for _, g := range s.on[h.Name] {
		if to := s.best(g); to == nil || (pair{s, g, to}).refuses() != "" || (pair{s, g, h}).blocked(guestRules) {
			return false
		}
	}
	return true
}

// wakeNext wants a sleeping host back before it is needed.
func (s *site) wakeNext() []Proposal {
	var asleep *place
	var awake []*place
	why := ""
	for i := range s.Hosts {
		h := s.places[s.Hosts[i].Name]
		switch {
		case !h.Server || h.Service == "removed":
			continue
		case h.Sleep != "":
			if h.Sleep != "waking" && asleep == nil {
				asleep = h
			}
			continue
		case h.Service != "":
			why = "host " + h.Name + " is out of service"
		case !h.Contact:
			why = "host " + h.Name + " is silent"
		case h.Health.Bad():
			why = "host " + h.Name + " is " + h.Health.String()
		case h.busy(Load{}) > wakeAt:
			why = fmt.Sprintf("host %s is busy to %.0f %%", h.Name, 100*h.busy(Load{}))
		}
		awake = append(awake, h)
	}
	if asleep == nil || s.LeaderFor <= 2*s.Lease+time.Second { // a new leader has not heard everybody yet
		return nil
	}
	if why == "" && !s.fitWithoutOne(awake) {
		why = "the other servers could not bear the loss of one of them"
	}
	if why == "" {
		return nil
	}
	return []Proposal{{Situation: Wake, From: asleep.Name, Mode: Act, Reason: fmt.Sprintf("%s: %s", Wake, why)}}
}

// fitWithoutOne: all guests have room on these hosts when the largest of them is lost.
func (s *site) fitWithoutOne(hosts []*place) bool {
	room, largest, need := 0, 0, 0
	for _, h := range hosts {
		room, largest = room+h.MemoryMiB, max(largest, h.MemoryMiB)
	}
	for i := range s.Guests {
		if s.Guests[i].WantRunning {
			need += s.Guests[i].MemoryMiB
		}
	}
	for _, g := range s.groups {
		if len(g) > len(hosts)-1 {
			return false
		}
	}
	return need <= (room-largest)*9/10 // guests are not divided
}
