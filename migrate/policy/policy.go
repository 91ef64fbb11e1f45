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

// Traits selects the optional features that the gateway enables for a policy.
type Traits struct {
	Compress      bool // pages and device state are compressed in batches
	DropUnchanged bool // a page whose content equals what was last sent is not sent
	// ReadAhead keeps scanning the guest's memory while the first pass is being sent. Pages that are rewritten in that
	// time are held by the same rules as in later passes. It applies only if contents can be read when they are sent
	// and the first pass is not InOrder.
	ReadAhead bool
	// QuietestFirst delays released pages until the link has no other work. They are then sent by descending
	// UntilWrite. A page that is written in the meantime stays held.
	QuietestFirst bool
}

// Situation is the input to Decide after a pass.
type Situation struct {
	Now         time.Duration // since the move began
	Pass        uint32        // the pass that just ended
	AllSentOnce bool          // every page has been sent, or is zero, and the destination has answered since

	// FirstPass is how long it took until every page was sent once or held back; 0 until then.
	FirstPass time.Duration

	PendingBytes  int64         // content of held and queued pages, uncompressed
	ArrivedBytes  int64         // size of the pages that the last pass delivered
	Dirtying      time.Duration // period in which the guest dirtied those pages
	FreshBytes    int64         // what the final scan would add to the pending pages; see PassStats
	InFlightBytes int64         // written to sockets, not yet acknowledged
	// Ratio is the expected compression ratio of the pending and fresh pages. The ratio of all pages sent so far would
	// be too optimistic, because pages that a guest keeps writing compress worse than its static pages.
	Ratio         float64
	LinkBytesPerS float64 // 0: not measured yet
	// ContentBytesPerS is the rate at which a CPU-bound source processes page content. It is 0 if the link is the
	// bottleneck.
	ContentBytesPerS float64
	Lag              time.Duration // time until data sent now reaches the destination, including data in flight
	Fixed            time.Duration // cost of a switchover without pages
	Regions          int           // contiguous runs of pending pages

	// Margin is the part of Budget that is reserved for a rollback. ResumeLatency is the part reserved for the time
	// from the guest's resume at the destination to its first frame.
	Budget, Margin, ResumeLatency time.Duration
}

// Estimate returns the downtime of an immediate switchover. It covers the pending pages, the pages of the final scan,
// the data in flight, the destination's lag and the fixed cost.
func (s Situation) Estimate() time.Duration {
	if s.LinkBytesPerS <= 0 {
		return time.Hour // the link has not been measured, so no budget must fit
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

// floor returns the downtime if only one pass's dirty pages were pending and the destination had no lag.
func (s Situation) floor() time.Duration {
	s.PendingBytes, s.FreshBytes, s.InFlightBytes, s.Lag = s.ArrivedBytes, 0, 0, 0
	return s.Estimate()
}

// behind returns the part of the estimate that the destination needs to process data that has already reached its
// host. The value comes from the last PONG, so it is out of date by that same amount.
func (s Situation) behind() time.Duration {
	caughtUp := s
	caughtUp.Lag = 0
	return s.Estimate() - caughtUp.Estimate()
}

// ready reports whether there is enough information to decide. A move must not be refused before its link is measured.
func (s Situation) ready() bool { return s.AllSentOnce && s.LinkBytesPerS > 0 }

// Limit returns the largest estimate with which a switchover may be attempted.
func (s Situation) Limit() time.Duration { return s.Budget - s.Margin - s.ResumeLatency }

// Final turns a Wait into Switch or Refuse after the hypervisor's last pass. If the link has not been measured, the
// result is Switch.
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
	// Hold reports whether a page that arrived is held back. p already includes the arrival.
	Hold(p Page, m LinkState) bool
	// Release reports, at the start of a pass, whether a held page is sent now. With Traits.QuietestFirst, it reports
	// whether the page may be sent during this pass.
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

// refusal returns the reason for a refused move, including what would bring the estimate within the budget.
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
