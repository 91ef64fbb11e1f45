package agent

import (
	"fmt"
	"slices"
	"time"
)

// Neighbour is what another host's daemon said last.
type Neighbour struct {
	HeardAt time.Duration // this host's clock
	// Asks: it is a server that asks for leases.
	Asks bool
	// Unanswered is for how long no leader has decided about its requests, beyond the
	// usual time between two of them: 0 while all is well. A refusal is a decision too.
	Unanswered time.Duration
	Reaches    []string // hosts that it exchanges requests with
}

// Handover of the leadership. The zero value is none.
type Handover struct {
	To  string // "" leaves the choice to the log
	Why string
}

// Succession decides when a leader gives the leadership away although its heartbeats
// reach a quorum:
//
//   - no other server gets an answer to its requests for a lease, as when the leader's
//     control API is blocked or its loop hangs: their guests would be stopped for it;
//   - it exchanges requests with nobody;
//   - it does not reach a host that another one reaches, which reaches everybody.
//
// It is a value with its own memory, apart from the Agent: the Agent's loop may be what
// hangs. A leadership that comes back was given away in vain, as when no other host can do
// better: the next time is later, and later each time.
type Succession struct {
	self  string
	lease time.Duration
	term  uint64        // that was judged last
	since time.Duration // it is led
	heard time.Duration // anybody
	whole time.Duration // no other host would reach more
	next  time.Duration // nothing is given away before
	pause time.Duration // after the next time
}

const (
	firstHandoverPause   = 10 * time.Second
	longestHandoverPause = 10 * time.Minute
)

// NewSuccession is for the daemon of a host with these times.
func NewSuccession(self string, t Timing) Succession {
	return Succession{self: self, lease: t.Lease, pause: firstHandoverPause}
}

// WithTiming returns s for a site whose timing has changed to t.
func (s Succession) WithTiming(t Timing) Succession {
	s.lease = t.Lease
	return s
}

// Judge says whether this host, which leads in that term (0: it does not), is to give the
// leadership away now. It is to be asked at least every Timing.PetInterval.
func (s Succession) Judge(now time.Duration, term uint64, others map[string]Neighbour) (Succession, Handover) {
	if term == 0 || term != s.term {
		s.term, s.since, s.heard, s.whole = term, now, now, now
		return s, Handover{}
	}
	near := map[string]Neighbour{}
	for name, o := range others {
		if now-o.HeardAt <= s.lease/2 {
			near[name] = o
			s.heard = max(s.heard, o.HeardAt)
		}
	}
	heir, missing := s.better(near)
	if heir == "" {
		s.whole = now
	}
	var h Handover
	switch waits, answered := s.unanswered(now, near); {
	case len(others) == 0:
	case waits != "" && !answered:
		h = Handover{Why: fmt.Sprintf("host %s asks this leader for a lease and gets no answer", waits)}
	case now-s.heard > s.lease/2:
		h = Handover{Why: "no other host's daemon answers this leader, although the log's heartbeats reach a quorum"}
	case now-s.whole > s.lease:
		h = Handover{To: heir, Why: fmt.Sprintf("host %s reaches every host, and this leader does not reach %s", heir, missing)}
	case now-s.since > s.pause:
		s.pause = firstHandoverPause // it serves the others well
	}
	if h == (Handover{}) || now < s.next {
		return s, Handover{}
	}
	s.next, s.pause = now+s.pause, min(2*s.pause, longestHandoverPause)
	return s, h
}

// unanswered names a server that asks in vain, and tells whether another one is answered.
// Both count from the beginning of the leadership: an election takes time, too.
func (s Succession) unanswered(now time.Duration, near map[string]Neighbour) (waits string, answered bool) {
	patience := s.lease / 4 // the rest is for an election, and for asking again
	for _, name := range sortedKeys(near) {
		switch o := near[name]; {
		case !o.Asks:
		case min(o.Unanswered, now-s.since) > patience:
			waits = name
		default:
			answered = true
		}
	}
	return waits, answered
}

// better finds a near host that reaches all the others, and a host that this one misses.
func (s Succession) better(near map[string]Neighbour) (heir, missing string) {
	all := map[string]bool{s.self: true}
	for name, o := range near {
		all[name] = true
		for _, r := range o.Reaches {
			all[r] = true
		}
	}
	for _, name := range sortedKeys(near) {
		reaches, more, whole := near[name].Reaches, "", true
		for _, other := range sortedKeys(all) {
			_, mine := near[other]
			switch has := slices.Contains(reaches, other); {
			case other == name:
			case !has:
				whole = false
			case !mine && other != s.self:
				more = other
			}
		}
		if whole && more != "" {
			return name, more
		}
	}
	return "", ""
}
