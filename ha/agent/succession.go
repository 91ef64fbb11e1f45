package agent

import (
	"fmt"
	"slices"
	"time"
)

// Neighbour is the latest status that another host's daemon reported.
type Neighbour struct {
	LastSeen time.Duration // when the status was received, on this host's clock
	// SeenSince is when the first status arrived after the last failed attempt to get one.
	SeenSince time.Duration
	// Asks is true if the host is a server that requests leases.
	Asks bool
	// Unanswered is how long the host's lease requests have had no response, beyond the normal request interval.
	// It is 0 in normal operation. A refusal counts as a response.
	Unanswered time.Duration
	Reaches    []string // the hosts whose API this neighbour can reach
}

// Handover is a decision to transfer the Raft leadership. The zero value means no transfer.
type Handover struct {
	To  string // the new leader; "" lets Raft choose
	Why string
}

// Succession decides when a leader should transfer its leadership even though its Raft heartbeats reach a quorum.
// It does so in three cases:
//
//   - No other server gets a response to its lease requests, for example because the leader's event loop hangs. Those
//     servers would have to stop their guests.
//   - The leader and the other hosts cannot reach each other's API, so the other hosts cannot propose commands.
//   - The leader cannot reach some host, and another host can reach all hosts.
//
// Leases do not depend on the API. So the last two cases wait for two lease durations, which outlasts the delays that
// TCP has on a lossy network.
//
// Succession is a value that is separate from the Agent, because the Agent's loop may be the part that hangs. If the
// leadership returns to this host, no other host may be able to do better, so repeated transfers back off.
type Succession struct {
	self     string
	lease    time.Duration
	term     uint64        // Raft term at the last evaluation
	since    time.Duration // when this host became the leader
	lastSeen time.Duration // when any other host was last seen to reach this host
	bestAt   time.Duration // last time at which no other host had better connectivity
	next     time.Duration // earliest time for the next transfer
	pause    time.Duration // back-off after the next transfer
}

const (
	firstHandoverPause   = 10 * time.Second
	longestHandoverPause = 10 * time.Minute
)

// NewSuccession returns the Succession for host self with timing t.
func NewSuccession(self string, t Timing) Succession {
	return Succession{self: self, lease: t.Lease, pause: firstHandoverPause}
}

// WithTiming returns s for a site whose timing has changed to t.
func (s Succession) WithTiming(t Timing) Succession {
	s.lease = t.Lease
	return s
}

// Evaluate decides whether this host should transfer its leadership now, and returns the updated Succession. term is
// the Raft term in which this host leads, or 0 on a follower. Call it at least once per Timing.PetInterval.
func (s Succession) Evaluate(now time.Duration, term uint64, others map[string]Neighbour) (Succession, Handover) {
	if term == 0 || term != s.term {
		s.term, s.since, s.lastSeen, s.bestAt = term, now, now, now
		return s, Handover{}
	}
	near := map[string]Neighbour{}
	for name, o := range others {
		if now-o.LastSeen <= s.lease/2 {
			near[name] = o
			if slices.Contains(o.Reaches, s.self) {
				s.lastSeen = max(s.lastSeen, o.LastSeen)
			}
		}
	}
	heir, missing := s.better(near)
	if heir == "" {
		s.bestAt = now
	}
	var h Handover
	switch waits, answered := s.unanswered(now, near); {
	case len(others) == 0:
	case waits != "" && !answered:
		h = Handover{Why: fmt.Sprintf("the lease requests of host %s get no response from this leader", waits)}
	case now-s.lastSeen > 2*s.lease:
		h = Handover{
			Why: "this leader has no API connection with any other host, although its Raft heartbeats reach a quorum",
		}
	case now-s.bestAt > 2*s.lease:
		h = Handover{
			To:  heir,
			Why: fmt.Sprintf("host %s reaches every host, but this leader cannot reach %s", heir, missing),
		}
	case now-s.since > s.pause:
		s.pause = firstHandoverPause // this leader works well, so reset the back-off
	}
	if h == (Handover{}) || now < s.next {
		return s, Handover{}
	}
	s.next, s.pause = now+s.pause, min(2*s.pause, longestHandoverPause)
	return s, h
}

// unanswered returns a server whose lease requests get no response, and reports whether any other server does get
// responses. It counts from the start of the leadership and from the server's return, because requests also go
// unanswered during an election and during an outage.
func (s Succession) unanswered(now time.Duration, near map[string]Neighbour) (waits string, answered bool) {
	patience := s.lease / 4 // leaves the rest of the lease for an election and a new request
	for _, name := range sortedKeys(near) {
		switch o := near[name]; {
		case !o.Asks:
		case min(o.Unanswered, now-s.since, o.LastSeen-o.SeenSince) > patience:
			waits = name
		default:
			answered = true
		}
	}
	return waits, answered
}

// better returns a reachable host that can reach all other hosts, and a host that this leader cannot reach.
// Both are "" if no host has better connectivity than this leader.
func (s Succession) better(near map[string]Neighbour) (heir, missing string) {
	all := map[string]bool{s.self: true}
	for name, o := range near {
		all[name] = true
		for _, r := range o.Reaches {
			all[r] = true
		}
	}
	for _, name := range sortedKeys(near) {
		reaches, more, reachesAll := near[name].Reaches, "", true
		for _, other := range sortedKeys(all) {
			_, mine := near[other]
			switch has := slices.Contains(reaches, other); {
			case other == name:
			case !has:
				reachesAll = false
			case !mine && other != s.self:
				more = other
			}
		}
		if reachesAll && more != "" {
			return name, more
		}
	}
	return "", ""
}
