package policy

// delayed holds pages that are dirtied in consecutive passes until they stop changing or the guest stops (Zhang B.
// 2016, "delayed copy"). A held page's newest content overwrites the older content in place.
//
// A page is held after 2 consecutive dirty passes and released after 2 clean passes.
//
// Unlike the published algorithm, it chooses the moment to stop from the held pages instead of a pass count.
type delayed struct{ trend trend }

// heldFrom is the number of consecutive passes over guest memory that must deliver a page before its transfer is
// postponed. The first pass delivers every page, so a page that also arrives in the second pass is postponed after only
// one modification.
const heldFrom = 2

// quietFor is the number of passes over guest memory without a write to a postponed page, after which the page is sent.
const quietFor = 2

func heldByStreak(p Page) bool { return p.Streak >= heldFrom && p.Dirtied >= heldFrom }

func (*delayed) Name() string   { return "delayed" }
func (*delayed) Traits() Traits { return Traits{} }

func (*delayed) Hold(p Page, _ LinkState) bool { return heldByStreak(p) }

func (*delayed) Release(p Page, m LinkState) bool { return m.Pass > p.LastPass+quietFor }

func (d *delayed) Decide(s Situation) Decision { return firstChance(&d.trend, s) }
