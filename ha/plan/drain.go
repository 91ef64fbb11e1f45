package plan

import (
	"fmt"
	"maps"
	"slices"
)

// Drained is the predicted result of a drain.
type Drained struct {
	Moves []Proposal
	Stay  []Stay
	// Disks describes what the drain means for local disks and their replicas, with one line for each effect.
	Disks []string
	// After is the site when the moves have finished.
	After Facts
}

// IfDrained predicts the result of moving all guests off the host (a drain), if a user requested that now. It assumes
// that temporary obstacles go away. The callback refuses returns the reason why the hosts' daemons would refuse a move,
// or "". IfDrained calls it for each move in sequence, and treats every move that is not refused as completed.
func IfDrained(f Facts, host string, refuses func(guest, to string) string) Drained {
	var d Drained
	after := f.clone()
	for i := range after.Hosts {
		if h := &after.Hosts[i]; h.Name == host {
			h.Service = Draining
		}
	}
	for _, g := range newSite(after).leavingOrder(host) {
		if !g.WantRunning {
			continue
		}
		s := newSite(after)
		e, reason := s.drainChoice(g, refuses)
		if reason != "" {
			d.Stay = append(d.Stay, Stay{Guest: g.Name, Host: host, Reason: reason})
			continue
		}
		d.Moves = append(d.Moves, s.propose(Drain, g, e.To, e.Reason)...)
		g.Owner, g.On = e.To, []string{e.To}
		if g.DiskHost == "" {
			continue
		}
		if !g.mirrorsTo(e.To) {
			d.Disks = append(d.Disks, fmt.Sprintf(
				"guest %s has no replica in sync on %s, so its disks are copied before it moves", g.Name, e.To))
		}
		// The source has the replica after a move.
		g.DiskHost, g.ReplicaHost, g.StaleReplicaHost, g.Unproved = e.To, "", "", false
		if g.Replicated {
			g.ReplicaHost = host
		}
	}
	s := newSite(after)
	for i := range after.Guests {
		if line := s.drainDisks(&after.Guests[i], host); line != "" {
			d.Disks = append(d.Disks, line)
		}
	}
	d.After = *after
	return d
}

// drainChoice chooses the destination of g, or returns the reason why g stays. It records refusals in g.Lacks.
func (s *site) drainChoice(g *Guest, refuses func(guest, to string) string) (e Explanation, stays string) {
	var tried []string
	lacks := map[string]Lack{}
	maps.Copy(lacks, g.Lacks)
	g.Lacks = lacks
	for {
		e = s.choose(g)
		if reason, transient := e.Stays(true); reason != "" && !transient {
			return e, reason
		}
		l := lacks[e.To]
		if slices.Contains(tried, e.To) {
			return e, l.Refusal
		}
		tried = append(tried, e.To)
		l.From, l.Refusal = g.Owner, refuses(g.Name, e.To)
		if lacks[e.To] = l; l.Refusal == "" {
			return e, ""
		}
	}
}
