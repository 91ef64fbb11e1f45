// Package policy decides which pages cross the link during a move and when the guest is stopped. It has no clock and
// no side effects; pages, rates and times are passed in as values.
//
// For each page that the hypervisor delivers, Hold decides whether the page is held back. A held page's newest content
// overwrites the older content in place. At the start of each pass, Release decides which held pages are sent. After
// each pass, Decide estimates the downtime of an immediate switchover from the pages that are actually pending, and
// compares it with the guest's budget:
//
//	Wait    the estimate is still falling, or some pages have never been sent
//	Switch  the estimate is within the budget, so stop the guest
//	Refuse  the estimate will not come within the budget; Reason explains what would help
package policy

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// Traits selects the optional features that the migrator enables for a policy.
type Traits struct {
	Compress      bool // pages and device state are compressed in batches
	DropUnchanged bool // a page whose content equals what was last sent is not sent
	// ReadAhead keeps scanning for modified pages while the guest's memory is being sent for the first time. The policy
	// can then postpone a rewritten page even before its first transfer. It applies only if pages can be read from the
	// guest's memory file and the link is slow (see InOrder).
	ReadAhead bool
	// QuietestFirst sends postponed pages only when the link has no other work, starting with those that are expected
	// to stay unchanged for longest (UntilWrite). A page that is written in the meantime stays postponed.
	QuietestFirst bool
}

// Situation holds the measurements from which Decide chooses whether to stop the guest, after each pass over its
// memory.
type Situation struct {
	Now         time.Duration // since the move began
	Pass        uint32        // the pass that just ended
	AllSentOnce bool          // every page has been sent or is zero, and the destination has confirmed their arrival

	// FirstPass is how long it took until every page was sent once or postponed; 0 until then.
	FirstPass time.Duration

	PendingBytes  int64         // uncompressed size of the pages that are queued or postponed
	ArrivedBytes  int64         // size of the pages that the last pass delivered
	Dirtying      time.Duration // period in which the guest dirtied those pages
	FreshBytes    int64         // size of the further modified pages expected at the stop; see PassStats.FinalScan
	InFlightBytes int64         // written to sockets, not yet acknowledged
	// Ratio is the expected compression ratio of the pages that remain to be sent. The ratio of all pages sent so far
	// would be too optimistic, because pages that a guest keeps writing compress worse than its static pages.
	Ratio         float64
	LinkBytesPerS float64 // 0: not measured yet
	// ContentBytesPerS is the rate at which a CPU-bound source processes page content. It is 0 if the link is the
	// bottleneck.
	ContentBytesPerS float64
	Lag              time.Duration // time until data sent now reaches the destination, including data in flight
	Fixed            time.Duration // downtime if no pages remain to be sent
	Regions          int           // contiguous runs of pending pages

	// Budget is the longest downtime allowed. Margin is the part of it that is reserved for a rollback. ResumeLatency
	// is the part reserved for the time from the guest's resume at the destination to its first network frame.
	Budget, Margin, ResumeLatency time.Duration
}

// Estimate returns the expected downtime if the guest were stopped now. It covers the waiting pages, the modified pages
// that QEMU's last scan would add, the data in flight, the destination's backlog and the fixed overhead.
func (s Situation) Estimate() time.Duration {
	if s.LinkBytesPerS <= 0 {
		return time.Hour // the link's rate is not known yet, so return a downtime that exceeds every budget
	}
	// The conversion prevents a fused multiply-add, so that all architectures compute the same result.
	bytes := float64(float64(s.PendingBytes+s.FreshBytes)*s.Ratio) + float64(s.InFlightBytes)
	inFlight := time.Duration(float64(s.InFlightBytes) / s.LinkBytesPerS * float64(time.Second))
	moving := time.Duration(bytes / s.LinkBytesPerS * float64(time.Second))
	if s.ContentBytesPerS > 0 {
		// The link's rate is misleading for a CPU-bound source, which sends few bytes when the content compresses well.
		content := time.Duration(float64(s.PendingBytes+s.FreshBytes) / s.ContentBytesPerS * float64(time.Second))
		moving = min(moving, content+inFlight)
	}
	return s.Fixed + moving + max(0, s.Lag-inFlight)
}

// floor returns the lowest downtime that more waiting can achieve. It assumes that only as many pages remain as the
// last pass over memory delivered, and that the destination has no backlog.
func (s Situation) floor() time.Duration {
	s.PendingBytes, s.FreshBytes, s.InFlightBytes, s.Lag = s.ArrivedBytes, 0, 0, 0
	return s.Estimate()
}

// behind returns the part of the estimated downtime that the destination needs to process data that has already reached
// its host. It is measured by the delay of the destination's last answer to a PING, so a large value is also an old
// one.
func (s Situation) behind() time.Duration {
	caughtUp := s
	caughtUp.Lag = 0
	return s.Estimate() - caughtUp.Estimate()
}

// ready reports whether there is enough information to decide. A move must not be refused before its link is measured.
func (s Situation) ready() bool { return s.AllSentOnce && s.LinkBytesPerS > 0 }

// Limit returns the largest estimated downtime with which the guest may be stopped.
func (s Situation) Limit() time.Duration { return s.Budget - s.Margin - s.ResumeLatency }

// Final forces a decision when the hypervisor will make no further pass over guest memory. It turns Wait into Switch if
// the estimated downtime is within the limit or the link's rate is unknown, and into Refuse otherwise.
func (s Situation) Final(d Decision) Decision {
	if d.Verdict != Wait {
		return d
	}
	if d.Estimate = s.Estimate(); d.Estimate <= s.Limit() || s.LinkBytesPerS <= 0 {
		d.Verdict = Switch
	} else {
		d.Verdict, d.Reason = Refuse, refusal(s, d.Estimate)
	}
	return d
}

// Verdict is the action that Decide chooses.
type Verdict int

// The verdicts; see the package comment.
const (
	Wait Verdict = iota
	Switch
	Refuse
)

// Decision is the result of Decide.
type Decision struct {
	Verdict  Verdict
	Estimate time.Duration
	Reason   string // with Refuse: what would make the move fit the budget
}

// Policy is a migration algorithm. A Policy value serves one move and is not safe for concurrent use.
type Policy interface {
	Name() string
	Traits() Traits
	// Hold reports whether to postpone sending a page that the hypervisor has just delivered. The history p already
	// includes this delivery.
	Hold(p Page, m LinkState) bool
	// Release reports whether a postponed page should be sent now. It is called at the start of each pass over guest
	// memory. With Traits.QuietestFirst, true means only that the page may be sent if the link is idle during this
	// pass.
	Release(p Page, m LinkState) bool
	Decide(s Situation) Decision
}

var makers = map[string]func() Policy{
	"precopy":        func() Policy { return &precopy{} },
	"layered":        func() Policy { return &layered{} },
	"delayed":        func() Policy { return &delayed{} },
	"ar":             func() Policy { return &ar{} },
	"memory-pattern": func() Policy { return &memoryPattern{} },
	"bumpless":       func() Policy { return &bumpless{} },
}

// New returns a new instance of the named policy.
func New(name string) (Policy, error) {
	make, ok := makers[name]
	if !ok {
		return nil, fmt.Errorf("no policy %q: there are %v", name, Names())
	}
	return make(), nil
}

// Names returns the sorted names of all policies.
func Names() []string {
	var names []string
	for n := range makers {
		names = append(names, n)
	}
	slices.Sort(names)
	return names
}

// refusal returns the message for a refused move. It names the link speed or the budget that would make the move
// possible.
func refusal(s Situation, estimate time.Duration) string {
	moving := estimate - s.Fixed
	room := s.Limit() - s.Fixed
	neededMs := (estimate + s.Margin + s.ResumeLatency + time.Millisecond - 1).Milliseconds()
	need := fmt.Sprintf("a budget of %d ms", neededMs)
	switch behind := s.behind(); {
	case behind > 0 && estimate-behind <= s.Limit():
		need = fmt.Sprintf("a destination that keeps up (it is %d ms behind: is its host busy, or a LAN down?), or %s",
			behind.Milliseconds(), need)
	case room > 0:
		// Round up, so that the suggested link speed is sufficient.
		need = fmt.Sprintf("%.1fx the link, or %s", math.Ceil(10*float64(moving)/float64(room))/10, need)
	}
	kept := fmt.Sprintf("%d ms margin", s.Margin.Milliseconds())
	if s.ResumeLatency > 0 {
		kept += fmt.Sprintf(" and %d ms resume latency", s.ResumeLatency.Milliseconds())
	}
	return fmt.Sprintf("estimate %d ms, budget %d ms less %s: needs %s; hot set %.1f MB in %d regions",
		estimate.Milliseconds(), s.Budget.Milliseconds(), kept, need,
		float64(s.PendingBytes+s.FreshBytes)/1e6, s.Regions)
}
