package pages

import (
	"slices"
	"testing"

	"bumpless/migrate/policy"
)

// resting returns the table of a standby whose pages have all been sent once.
func resting(t *testing.T, pages int) *Table[int] {
	p, err := policy.New(policy.ForStandby)
	if err != nil {
		t.Fatal(err)
	}
	table := New[int](p, pages, pages)
	for at := range pages {
		table.page(at, 1)
	}
	table.rest(0)
	return table
}

// rest ends a pass of a standby that may hold back that many full pages, and returns the pages that are then sent.
func (t *Table[Tag]) rest(room int) (sent []int) {
	t.PassEnd(policy.LinkState{Resting: true, RestBytes: int64(room) * Size})
	for line, some := t.Line(0); some; line, some = t.Line(0) {
		if out, ok := t.Pop(line, true); ok {
			sent = append(sent, out.At)
		}
	}
	slices.Sort(sent)
	return sent
}

func TestStandbyHoldsTheHottestPagesThatFit(t *testing.T) {
	table := resting(t, 8)
	for pass := range 40 {
		table.page(6, pass+2)
		table.page(7, pass+2)
		table.page(pass%6, pass+2)
		if sent := table.rest(3); slices.Contains(sent, 6) || slices.Contains(sent, 7) || table.Held() != 3 {
			t.Fatalf("pass %d: sent %v, %d held; want pages 6 and 7 and one more held", pass, sent, table.Held())
		}
	}
	for range policy.MaxHeat {
		table.rest(3)
	}
	if table.Held() != 0 || table.Pending() != 0 {
		t.Errorf("%d pages held, %d pending; want none after the guest has fallen quiet", table.Held(), table.Pending())
	}
}

func TestStandbyHoldsALimitedNumberOfPages(t *testing.T) {
	table := resting(t, policy.RestPages+100)
	for at := range table.Pages() {
		table.page(at, 2)
	}
	if sent := table.rest(table.Pages()); len(sent) != 100 {
		t.Errorf("%d pages were sent; want 100", len(sent))
	}
}

// A day has more passes than the 16-bit counters of a page's history can count.
func TestStandbyDoesNotGrowOnADeadLink(t *testing.T) {
	table := resting(t, 8)
	for pass := range 100_000 {
		table.page(pass%7, pass+2)
		table.page(7, pass+2)
		table.PassEnd(policy.LinkState{Resting: true, RestBytes: Size})
	}
	if n := len(table.waiting) + table.Queued() + table.idle.anyone.len(); n > 2*table.Pages() {
		t.Errorf("the lists have %d entries; want at most two for each of the %d pages", n, table.Pages())
	}
	if sent := table.rest(1); !slices.Equal(sent, []int{0, 1, 2, 3, 4, 5, 6}) {
		t.Errorf("sent %v; want all but the hottest page", sent)
	}
}
