package policy

import "math/bits"

// layered sorts pages into levels by how often they are dirtied, and treats each level differently (Zhang B. 2016,
// Xen, substation servers):
//
//	cold   sent at once
//	warm   sent when quiet for 2 passes, or when the link idles
//	hot    held until it cools down, or the switchover
//
// A page's level depends on the fraction of the last 16 passes (fewer early in the move) in which it was modified. It
// is hot from one half, with at least two modifications, warm from one eighth, and cold below that. The fraction is
// recomputed in each pass, so a page that stops changing cools down.
//
// This implementation differs from the published one in three ways. It uses a sliding window instead of the entire
// move, so that a page can change its level. It sends warm pages when the link is idle. It chooses the moment to stop
// from the held pages.
type layered struct{ trend trend }

type level int

const (
	cold level = iota
	warm
	hot
)

// A page is classified by the fraction of the recent passes over guest memory in which it was modified.
const (
	window    = 16 // number of recent passes considered; Page.Recent has one bit for each
	hotShare  = 2  // a page is hot if it is modified in at least every second pass
	warmShare = 8  // a page is warm if it is modified in at least every eighth pass
)

func levelOf(p Page, pass uint32) level {
	if pass <= 1 || p.Dirtied <= 1 {
		return cold // the first arrival is not a modification
	}
	known := int(min(pass-1, window))
	n := bits.OnesCount16(p.RecentAt(pass))
	switch {
	case n >= 2 && n*hotShare >= known:
		return hot
	case n*warmShare >= known:
		return warm
	}
	return cold
}

func (*layered) Name() string   { return "layered" }
func (*layered) Traits() Traits { return Traits{} }

func (*layered) Hold(p Page, m LinkState) bool {
	switch levelOf(p, m.Pass) {
	case hot:
		return true
	case warm:
		return !m.Idle()
	}
	return false
}

func (*layered) Release(p Page, m LinkState) bool {
	switch levelOf(p, m.Pass) {
	case hot:
		return false
	case warm:
		return m.Pass > p.LastPass+quietFor || m.Idle()
	}
	return true
}

func (l *layered) Decide(s Situation) Decision { return firstChance(&l.trend, s) }
