package plan

import (
	"fmt"
	"time"
)

// Moves for the sake of the load are never needed to keep a guest running. So they are few:
// one at a time on the whole site, hourlyMoves in an hour, no guest within restTime of its
// last move, none back to where it came from, and only to a host that is known to be well.
const (
	hourlyMoves = 4
	restTime    = 30 * time.Minute
)

// relieveNext takes one guest off an overloaded host: of those that are enough the one with
// the lowest cost of moving, otherwise the one that helps most.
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
			return s.propose(Relieve, best.g, best.h.Name, fmt.Sprintf("%s: host %s has been busy to %.0f %% for minutes, host %s to %.0f %%",
				Relieve, h.Name, 100*h.busy(Load{}), best.h.Name, 100*best.h.busy(Load{})))
		}
	}
	return nil
}

// Spreading must make the hosts more alike by leastGain, which is the sum over CPUs, links and
// memory of the fall of the squared shares in use. That one guest of a tenth of a host moves
// from a host that is used to 60 % to one that is used to 20 % gains 0.06.
const leastGain = 0.05

// spreadNext moves the guest that makes the hosts most alike, if that is worth a move. The
// measure is that of Ganeti's hbal, the deviation of the hosts' shares in use, without its
// square root: it can be told for one move without looking at the other hosts.
func (s *site) spreadNext() []Proposal {
	if s.unsettled() {
		return nil
	}
	var best pair
	most := leastGain
	for i := range s.Hosts {
		from := s.places[s.Hosts[i].Name]
		for _, g := range s.movable(from) {
			if g.Preferred == from.Name {
				continue
			}
			for j := range s.Hosts {
				p := pair{s, g, s.places[s.Hosts[j].Name]}
				if gain := from.squares(nil, nil) + p.h.squares(nil, nil) - from.squares(nil, g) - p.h.squares(g, nil); gain > most && p.mayShift() {
					best, most = p, gain
				}
			}
		}
	}
	if best.g == nil {
		return nil
	}
	from := s.places[best.g.Owner]
	return s.propose(Spread, best.g, best.h.Name, fmt.Sprintf("%s: host %s has %d guests and %.0f %% of its memory in use, host %s %d and %.0f %%",
		Spread, from.Name, from.guests, 100*from.memoryShare(0), best.h.Name, best.h.guests, 100*best.h.memoryShare(0)))
}

// squares of the shares in use, with one guest more or less.
func (h *place) squares(more, less *Guest) float64 {
	load, mib := Load{}, 0
	if more != nil {
		load, mib = more.Load, more.MemoryMiB
	}
	if less != nil {
		load, mib = less.Load.minus(), -less.MemoryMiB
	}
	cpus, links := h.inUse(load)
	memory := h.memoryShare(mib)
	return cpus*cpus + links*links + memory*memory
}

// memoryShare in use when so much is added.
func (h *place) memoryShare(moreMiB int) float64 {
	return share(float64(h.usedMiB+moreMiB), float64(h.MemoryMiB))
}

// movable guests of a host: nothing keeps them there, and they have rested.
func (s *site) movable(h *place) (list []*Guest) {
	for _, g := range s.on[h.Name] {
		if m := s.ended[g.LastMove]; m != nil && m.EndSeen && s.Now-m.Ended < restTime {
			continue
		}
		if !(pair{s, g, h}).blocked(guestRules) {
			list = append(list, g)
		}
	}
	return list
}

// mayShift: the guest may go to the host although it need not.
func (p pair) mayShift() bool {
	return p.h.Name != p.g.Owner && p.h.Health.State == OK && p.h.busy(p.g.Load) <= fillTo && p.departures[[2]string{p.g.Name, p.h.Name}] == 0 &&
		p.refuses() == "" && !p.blocked(hostRules)
}

// movingCost grows with what crosses the link and with how long the guest is silent: 1 for
// 1 GiB, and 1 for 10 ms.
func (p pair) movingCost() float64 {
	c := p.g.mayCost()
	return float64(c.MiB)/1024 + float64(c.PauseMs)/10
}

// unsettled: a move has just ended, and does not show in the hosts' loads yet.
func (s *site) unsettled() bool {
	for i := range s.Past {
		if m := &s.Past[i]; m.EndSeen && s.Now-m.Ended < s.Automation.LoadOver()/5 {
			return true
		}
	}
	return false
}

// tired: enough was moved lately for the sake of the load.
func (s *site) tired() bool {
	lately := 0
	for i := range s.Past {
		m := &s.Past[i]
		if m.Cause.Automatic() && !m.forHost() && m.EndSeen && s.Now-m.Ended < time.Hour {
			lately++
		}
	}
	return lately >= hourlyMoves
}
