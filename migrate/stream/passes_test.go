package stream

import "testing"

func TestPassEndsWhenAddressWraps(t *testing.T) {
	page := func(block int, offset uint64) Item {
		return Item{Kind: Page, Block: block, Offset: offset * PageSize}
	}
	end := Item{Kind: SectionEnd}
	for _, c := range []struct {
		name  string
		items []Item
		ended int
	}{
		{"upwards is one pass", []Item{page(0, 0), page(0, 3), end, page(0, 4), page(1, 0), page(1, 1), end}, 0},
		{"a lower page begins another", []Item{page(0, 3), page(0, 1)}, 1},
		{"so does the same page", []Item{page(0, 3), end, page(0, 3)}, 1},
		{"so does an earlier block", []Item{page(1, 0), page(0, 7)}, 1},
		{"a later block with a lower page does not", []Item{page(0, 7), page(1, 0)}, 0},
		{"an empty section ends one", []Item{page(0, 1), end, end}, 1},
		{"an idle guest's passes are empty", []Item{page(0, 1), end, end, end, end}, 3},
		{"nothing is left of the last pass", []Item{page(0, 7), end, end, page(0, 1), page(0, 2)}, 1},
		{"the stream's end is none", []Item{page(0, 1), end, {Kind: SectionEnd, Last: true}}, 0},
	} {
		var w walk
		ended := 0
		for _, r := range c.items {
			if w.ends(r) {
				ended++
			}
		}
		if ended != c.ended {
			t.Errorf("%s: %d passes ended; want %d", c.name, ended, c.ended)
		}
	}
}
