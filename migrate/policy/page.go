package policy

import "time"

// Page is the write history of one guest page during a move. It takes 32 bytes per page, or 0.8 % of the guest's RAM.
// A page first arrives in QEMU's initial pass (the bulk), which delivers every page. Each later arrival is a
// modification.
type Page struct {
	LastPass uint32        // last pass in which the page was dirty; passes count from 1
	Streak   uint16        // consecutive passes in which it was dirtied, up to LastPass
	Dirtied  uint16        // number of arrivals, including the first; saturates
	LastAt   time.Duration // when it last arrived
	Recent   uint16        // bit i is set if modified in pass LastPass-i; excludes the first arrival
	Gaps     Gaps          // intervals between modifications
}

// Touch returns the history updated with an arrival in the given pass at time now.
func (p Page) Touch(pass uint32, now time.Duration) Page {
	switch {
	case p.Dirtied == 0: // first arrival
		p.Streak = 1
	case p.LastPass == pass:
		// A second arrival in the same pass does not change the per-pass history.
	default:
		if p.LastPass+1 != pass {
			p.Streak = 0
		}
		p.Streak = saturate(p.Streak)
		if p.Dirtied > 1 {
			p.Gaps = p.Gaps.Add(now - p.LastAt)
		}
		p.Recent = p.RecentAt(pass) | 1
	}
	p.Dirtied = saturate(p.Dirtied)
	p.LastPass, p.LastAt = pass, now
	return p
}

// RecentAt returns the page's modification history as a bit mask. Bit i is set if the page was modified i passes before
// the given pass over guest memory.
func (p Page) RecentAt(pass uint32) uint16 { return p.Recent << min(pass-p.LastPass, 16) }

// Hot reports whether the guest has recently modified the page in at least every second pass over memory.
func (p Page) Hot(pass uint32) bool { return levelOf(p, pass) == hot }

func saturate(n uint16) uint16 {
	if n == 1<<16-1 {
		return n
	}
	return n + 1
}
