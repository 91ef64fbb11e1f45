package policy

import "time"

// bumpless is the default policy. It keeps scanning for modified pages while the guest's memory is being sent for the
// first time (Traits.ReadAhead, InOrder). A page that the guest writes again is postponed (held) while the link has
// other work, even if it has not been sent yet. When the link is free, the pages that are expected to stay unchanged
// for longest are sent first (UntilWrite, the prediction of the ar policy). Pages that are expected to be written
// before the next scan (pass) are not sent. The policy skips unchanged pages, compresses, and stops the guest when
// further waiting no longer lowers the estimated downtime enough.
//
// Sending a hot set is worthwhile. Suppose that N bytes are rewritten every T seconds and the link carries R bytes/s.
// If all are held, N bytes remain unsent. If the link sends them while they are rewritten, only N - R*T remain, or none
// if the link is faster than the guest. For a ring buffer, this holds if the most recently written pages are sent. If
// pages are sent by address, about half are rewritten before the stop. The history of the estimate shows whether it
// falls in this way.
//
// While the estimate is within the limit, the policy keeps waiting if all of these hold:
//   - The estimate has fallen by at least 0.4 of the elapsed time over the last 100 ms.
//   - It is at least 10 ms above the fixed cost.
//   - It is above a third of the limit, or above what a pass like the last one would leave.
//
// The policy also waits out a burst that lifts the estimate into the last fifth of the limit.
//
// While the estimate is above the limit, and was not within it in the last 8 passes, the policy refuses if either
// holds:
//   - For 500 ms and 3 passes, the estimate has not fallen below its best value both by a twentieth and by a fifth of
//     the elapsed time.
//   - By the next pass, 1.9 times the duration of the first pass will have elapsed, and reaching the limit would take
//     more than another half of that duration. This does not apply if only the destination is lagging.
//
// A page that the first pass delivers from a region that the guest is known to write counts as rewritten and is held.
// The exception is an idle link during that pass, because CPU time is then the bottleneck.
//
// migrate/replay/testdata/figures.txt compares this policy with variants that hold pages by other rules.
type bumpless struct{ history estimateHistory }

func (*bumpless) Name() string { return "bumpless" }
func (*bumpless) Traits() Traits {
	return Traits{Compress: true, DropUnchanged: true, ReadAhead: true, QuietestFirst: true}
}

func (*bumpless) Hold(p Page, m LinkState) bool { return p.Dirtied > 1 && (m.Pass > 1 || !m.Idle()) }

func (*bumpless) Release(p Page, m LinkState) bool { return UntilWrite(p, m.Now) >= m.Interval }

// burst reports whether the estimated downtime e has just risen close to the limit, as in a burst of writes. It is then
// better to stop the guest later. burst returns false if the estimate has not improved for a long time.
func (b *bumpless) burst(e, limit time.Duration) bool {
	return e > limit-limit/nearLimit && b.history.rises() && !b.history.hopeless()
}

// waits reports whether it is worth delaying the guest's stop, because the estimated downtime is falling quickly and
// has recently reached a new low. The second condition is needed because an oscillating estimate falls quickly half of
// the time.
func (b *bumpless) waits() bool { return b.history.pays() && !b.history.hopeless() }

// An estimated downtime counts as close to the allowed maximum if it is within 1/nearLimit of it.
const nearLimit = 5

// minGain is how far the estimated downtime must exceed its unavoidable fixed part for delaying the guest's stop to be
// worthwhile.
const minGain = 10 * time.Millisecond

// An estimated downtime counts as short if it is at most 1/short of the allowed maximum. The guest is then stopped at
// once, unless another pass over its memory would lower the estimate.
const short = 3

func (b *bumpless) Decide(s Situation) Decision {
	e := s.Estimate()
	d := Decision{Estimate: e}
	if !s.ready() {
		return d
	}
	b.history.add(s.Now, e)
	switch {
	case e <= s.Limit():
		if e < s.Fixed+minGain || e <= min(s.floor(), s.Limit()/short) || !b.waits() && !b.burst(e, s.Limit()) {
			d.Verdict = Switch
		}
	case b.history.was(s.Limit()):
	case b.history.hopeless() || e-s.behind() > s.Limit() && b.history.tooLate(s.Limit(), s.FirstPass):
		d.Verdict, d.Reason = Refuse, refusal(s, e)
	}
	return d
}
