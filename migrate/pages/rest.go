package pages

import "bumpless/migrate/policy"

// room is an amount of postponed pages.
type room struct {
	pages int
	bytes int64 // expected size on the link
}

func (r room) holds(other room) bool { return other.pages <= r.pages && other.bytes <= r.bytes }

func (r *room) add(other room, sign int) {
	r.pages += sign * other.pages
	r.bytes += int64(sign) * other.bytes
}

func (t *Table[Tag]) roomOf(e *entry[Tag]) room {
	if !e.has(hasContent) {
		return room{pages: 1}
	}
	return room{1, int64(t.willTake(e)) * Size / Sixteenths}
}

// restRule returns the rule by which a resting standby releases postponed pages. The rule keeps the hottest pages that
// fit into bytes and policy.RestPages. It must be called once for each postponed page.
//
// Among equally hot pages, the rule keeps the pages that have waited longest. If the guest cycles through more memory
// than fits, a fixed part is then never sent. Keeping the newest pages would send every page in each cycle.
func (t *Table[Tag]) restRule(bytes int64) (release func(e *entry[Tag]) bool) {
	var byHeat [policy.MaxHeat + 1]room
	for _, at := range t.waiting {
		if e := &t.entries[at]; e.state == held {
			byHeat[e.history.Heat(t.pass)].add(t.roomOf(e), 1)
		}
	}
	left, border := room{policy.RestPages, bytes}, policy.MaxHeat
	for ; border > 0 && left.holds(byHeat[border]); border-- {
		left.add(byHeat[border], -1)
	}
	return func(e *entry[Tag]) bool {
		heat := e.history.Heat(t.pass)
		if heat == border && heat > 0 && left.holds(t.roomOf(e)) {
			left.add(t.roomOf(e), -1)
			return false
		}
		return heat <= border
	}
}

// Delivered returns the number of the last pass that delivered a page.
func (t *Table[Tag]) Delivered(at int) uint32 { return t.entries[at].history.LastPass }

// Outdated reports whether the table's entry for a page disagrees with the tag of the page's present content. The
// caller corrects the entry with Arrive.
func (t *Table[Tag]) Outdated(at int, tag Tag) bool {
	e := &t.entries[at]
	return tag != e.newest || e.state == idle && !e.has(beingRead) && tag != e.sent
}

// Copied returns the number of pages that have been sent once, are postponed, or are zero.
func (t *Table[Tag]) Copied() int { return t.seen - t.unsent }
