package policy

// memoryPattern detects a guest that dirties memory faster than passes can send it (Chao W. 2018, KVM: "memory
// pattern"). It switches to stop-and-copy early in cases where the default algorithm would never converge.
//
//	bulk      Pass 1 sends everything.
//	watching  Passes 2 and 3 are held, so that they are read at memory speed. Pass 2 delivers the pages
//	          dirtied during pass 1, and pass 3 the pages dirtied in a short interval.
//	calm      From pass 3 on, the guest dirties less than half of what the link carries. Passes shrink,
//	          and the policy behaves like precopy.
//	intensive Otherwise, pages dirtied in consecutive passes are held and the rest are sent once. The
//	          guest is stopped as soon as the estimate is within the limit. If the pages of a single
//	          pass would already exceed the limit, the move is refused at once.
//
// The pattern is checked after every pass, because a calm guest may become intensive.
//
// This implementation differs from the published one in two ways. Stop-and-copy must fit the budget, whereas the
// published rule accepts any downtime. The two watched passes are held, so the decision comes a few intervals after
// pass 1.
type memoryPattern struct {
	trend trend
	phase patternPhase
}

type patternPhase int

const (
	watching patternPhase = iota // the guest's write rate is not known yet; this includes the first pass over memory
	calm
	intensive
)

const (
	watchedPass = 3 // the first pass over memory whose size shows the guest's current write rate
	// A guest counts as write-intensive if it modifies memory at more than intensiveShare percent of the link's rate.
	// Each round of sending then takes more than half as long as the one before.
	intensiveShare = 50
)

func (*memoryPattern) Name() string   { return "memory-pattern" }
func (*memoryPattern) Traits() Traits { return Traits{} }

func (mp *memoryPattern) Hold(p Page, m LinkState) bool {
	switch {
	case m.Pass <= 1 || mp.phase == calm:
		return false
	case mp.phase == watching:
		return true
	}
	return heldByStreak(p)
}

func (mp *memoryPattern) Release(p Page, m LinkState) bool {
	switch mp.phase {
	case watching:
		return false
	case intensive:
		return m.Pass > p.LastPass+1 // not written in the pass that just ended
	}
	return true
}

func (mp *memoryPattern) Decide(s Situation) Decision {
	if !s.ready() || s.Pass < watchedPass {
		return Decision{Estimate: s.Estimate()}
	}
	mp.phase = calm
	if s.intensive() {
		mp.phase = intensive
		if floor := s.floor(); floor > s.Limit() {
			return Decision{Verdict: Refuse, Estimate: s.Estimate(), Reason: refusal(s, max(floor, s.Estimate()))}
		}
	}
	return firstChance(&mp.trend, s)
}

// intensive reports whether, in the last pass over memory, the guest modified pages at more than intensiveShare percent
// of the link's rate.
func (s Situation) intensive() bool {
	carried := s.LinkBytesPerS * s.Dirtying.Seconds()
	return float64(s.ArrivedBytes)*s.Ratio*100 > carried*intensiveShare
}
