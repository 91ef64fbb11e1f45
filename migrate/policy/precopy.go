package policy

// precopy is the baseline policy and QEMU's default algorithm. It repeatedly sends all modified pages, and stops the
// guest as soon as the estimated downtime is within the budget.
type precopy struct{ trend trend }

func (*precopy) Name() string                 { return "precopy" }
func (*precopy) Traits() Traits               { return Traits{} }
func (*precopy) Hold(Page, LinkState) bool    { return false }
func (*precopy) Release(Page, LinkState) bool { return true }

func (p *precopy) Decide(s Situation) Decision { return firstChance(&p.trend, s) }

// firstChance decides to stop the guest (Switch) as soon as the estimated downtime is within the limit. It refuses the
// move if the estimate stays above the limit and no longer improves.
func firstChance(t *trend, s Situation) Decision {
	e := s.Estimate()
	d := Decision{Estimate: e}
	if !s.ready() {
		return d
	}
	t.add(s.Now, e, s.Limit())
	switch {
	case e <= s.Limit():
		d.Verdict = Switch
	case t.hopeless():
		d.Verdict, d.Reason = Refuse, refusal(s, e)
	}
	return d
}
