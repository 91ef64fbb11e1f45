package plan

import (
	"fmt"
	"time"
)

// Load-balancing moves are never needed to keep a guest running, so they are limited. The site runs one at a time and
// at most hourlyMoves per hour. A guest is not moved within moveCooldown of its last move or to a host that it left.
// The destination must be known to be healthy.
const (
	hourlyMoves  = 4
	moveCooldown = 30 * time.Minute
)

// relieveNext proposes to move one guest off an overloaded host. It picks the cheapest move that ends the overload,
// or else the move that reduces the load most.
func (s *site) relieveNext() []Proposal {
	if s.unsettled() {
		return nil
	}
	for i := range s.Hosts {
		h := s.places[s.Hosts[i].Name]
		if h.Temperature() != "hot" {
			continue
		}
		var best pair
		least := 0.0
		for _, g := range s.movable(h) {
			load := h.Load.Guests[g.Name]
			after := h.busy(load.minus())
			for j := range s.Hosts {
				p := pair{s, g, s.places[s.Hosts[j].Name]}
				if !p.h.LoadKnown || !p.mayShift() {
					continue
				}
				cost := p.cost() + p.movingCost() + 1000*max(0, after-hot)
				if best.g == nil || cost < least {
					best, least = p, cost
				}
			}
		}
		if best.g != nil {
			return s.propose(Relieve, best.g, best.h.Name, fmt.Sprintf(
				"%s: host %s has been at %.0f %% load for minutes, and host %s is at %.0f %%",
				Relieve, h.Name, 100*h.busy(Load{}), best.h.Name, 100*best.h.busy(Load{})))
		}
	}
	return nil
}

// minGain is the minimum improvement that justifies a spreading move. The gain is the decrease in the sum of the
// squared utilizations of CPUs, links and memory. For example, moving a guest that uses 10 % of a host from a host at
// 60 % to a host at 20 % gains 0.06.
const minGain = 0.05

// spreadNext proposes the move that balances the hosts best, if its gain exceeds minGain. The metric is the standard
// deviation of host utilization, as in Ganeti's hbal, but without the square root. The gain of a move therefore
// depends only on the two hosts involved.
func (s *site) spreadNext() []Proposal {
	if s.unsettled() {
		return nil
	}
	var best pair
	most := minGain
	for i := range s.Hosts {
		from := s.places[s.Hosts[i].Name]
		for _, g := range s.movable(from) {
			if g.Preferred == from.Name {
				continue
			}
			for j := range s.Hosts {
				p := pair{s, g, s.places[s.Hosts[j].Name]}
				gain := from.squares(nil, nil) + p.h.squares(nil, nil) - from.squares(nil, g) - p.h.squares(g, nil)
				if gain > most && p.mayShift() {
					best, most = p, gain
				}
			}
		}
	}
	if best.g == nil {
		return nil
	}
	from := s.places[best.g.Owner]
	return s.propose(Spread, best.g, best.h.Name, fmt.Sprintf(
		"%s: host %s has %d guests and %.0f %% of its memory in use; host %s has %d and %.0f %%",
		Spread, from.Name, from.guests, 100*from.memoryShare(0), best.h.Name, best.h.guests, 100*best.h.memoryShare(0)))
}

// squares returns the sum of the host's squared utilizations if the arriving guest is added, or the leaving guest is
// removed.
func (h *place) squares(arriving, leaving *Guest) float64 {
	load, mib := Load{}, 0
	if arriving != nil {
		load, mib = arriving.Load, arriving.MemoryMiB
	}
	if leaving != nil {
		load, mib = leaving.Load.minus(), -leaving.MemoryMiB
	}
	cpus, links := h.inUse(load)
	memory := h.memoryShare(mib)
	return cpus*cpus + links*links + memory*memory
}

// memoryShare returns the fraction of the host's guest memory that is in use after adding moreMiB.
func (h *place) memoryShare(moreMiB int) float64 {
	return share(float64(h.usedMiB+moreMiB), float64(h.MemoryMiB))
}

// movable returns the guests on h that no rule blocks and that have not moved within moveCooldown.
func (s *site) movable(h *place) (list []*Guest) {
	for _, g := range s.on[h.Name] {
		if m := s.ended[g.LastMove]; m != nil && m.EndSeen && s.Now-m.Ended < moveCooldown {
			continue
		}
		if !(pair{s, g, h}).blocked(guestRules) {
			list = append(list, g)
		}
	}
	return list
}

// mayShift reports whether the host is an acceptable destination for a move that only improves the placement.
func (p pair) mayShift() bool {
	return p.h.Name != p.g.Owner && p.h.Health.State == OK && p.h.busy(p.g.Load) <= fillTo &&
		p.departures[[2]string{p.g.Name, p.h.Name}] == 0 && p.takesApart()
}

// movingCost returns the cost of the move itself: 1 per GiB transferred, plus 1 per 10 ms of blackout.
func (p pair) movingCost() float64 {
	c := p.g.expectedCost()
	return float64(c.MiB)/1024 + float64(c.PauseMs)/10
}

// unsettled reports whether a move ended so recently that the smoothed loads do not reflect it yet.
func (s *site) unsettled() bool {
	for i := range s.Past {
		if m := &s.Past[i]; m.EndSeen && s.Now-m.Ended < s.Automation.LoadOver()/5 {
			return true
		}
	}
	return false
}

// hourlyLimitReached reports whether the limit of load-balancing moves per hour has been reached.
func (s *site) hourlyLimitReached() bool {
	lately := 0
	for i := range s.Past {
		m := &s.Past[i]
		if m.Cause.Optional() && m.EndSeen && s.Now-m.Ended < time.Hour {
			lately++
		}
	}
	return lately >= hourlyMoves
}
