package policy

// ar predicts each page's next write with an autoregressive model of the intervals between its modifications
// (Zhang P., Xen). The model is Gaps, an AR(3) in 12 bytes per page. A page is sent only if its predicted write is
// further away than a threshold.
//
// The threshold is the earliest time at which the guest could be stopped, which is after the link has sent the queue
// and one more pass has been read: LinkState.Backlog plus LinkState.Interval. It grows as the link falls behind, so
// that more pages are held, and shrinks as the link catches up. A page whose predicted write is overdue is expected to
// stay unchanged for as long as it has been overdue. A page that was modified only once waits for one threshold.
//
// This implementation differs from the published one in two ways. The weights adapt to each page during the move
// instead of being fitted to a recorded series, and the threshold follows the link instead of being constant.
type ar struct{ trend trend }

func (*ar) Name() string   { return "ar" }
func (*ar) Traits() Traits { return Traits{} }

func (*ar) Hold(p Page, m LinkState) bool { return m.Pass > 1 && p.Dirtied > 1 && writtenSoon(p, m) }

func (*ar) Release(p Page, m LinkState) bool { return !writtenSoon(p, m) }

func (a *ar) Decide(s Situation) Decision { return firstChance(&a.trend, s) }

// writtenSoon reports whether the page's predicted write comes before the guest could be stopped.
func writtenSoon(p Page, m LinkState) bool {
	return untilWrite(p, m.Now) <= m.Backlog()+m.Interval
}
