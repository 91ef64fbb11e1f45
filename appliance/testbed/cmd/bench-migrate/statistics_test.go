package main

import (
	"strings"
	"testing"
)

// row returns the Row of a successful run.
func row(load string, bitsPerS int64, method string, run int, totalS, blackoutMs, stopMs float64, mb int64) Row {
	return Row{
		Load:         load,
		LinkBitsPerS: bitsPerS,
		BudgetMs:     300,
		Method:       method,
		Run:          run,
		Outcome:      moved,
		TotalS:       totalS,
		BlackoutMs:   blackoutMs,
		StopMs:       stopMs,
		LinkBytes:    mb * 1e6,
	}
}

func without(r Row, outcome, reason string, firstPassS float64) Row {
	r.Outcome, r.Reason, r.FirstPassS = outcome, reason, firstPassS
	return r
}

func TestSpreadOf(t *testing.T) {
	for _, c := range []struct {
		values []float64
		want   spread
	}{
		{nil, spread{}},
		{[]float64{4}, spread{1, 4, 4, 4}},
		{[]float64{9, 1, 5}, spread{3, 5, 1, 9}},
		{[]float64{4, 1, 2, 9}, spread{4, 3, 1, 9}},
	} {
		if got := spreadOf(c.values); got != c.want {
			t.Errorf("spreadOf(%v) = %v; want %v", c.values, got, c.want)
		}
	}
}

func TestMediansIgnoreFailedRuns(t *testing.T) {
	all := compare([]Row{
		row("mix", 1e9, "bumpless", 1, 2, 80, 50, 60),
		row("mix", 1e9, "qemu-precopy", 1, 3, 90, 60, 200),
		row("mix", 1e9, "bumpless", 2, 4, 90, 60, 80),
		without(row("mix", 1e9, "bumpless", 3, 60, 900, 0, 900), "refused", "", 1),
	})
	if len(all) != 1 || len(all[0].methods) != 2 || all[0].methods[0].method != "qemu-precopy" {
		t.Fatalf("compare() = %+v; want one scene, QEMU's method first", all)
	}
	if m := all[0].methods[1]; m.moved != 2 || m.total.median != 3 || m.blackout.max != 90 ||
		m.success() != "2/3, refused (4.0 s)" {
		t.Errorf("summary = %+v, %s", m, m.success())
	}
}

func TestOverrunsAndCorruptPagesAreCounted(t *testing.T) {
	late := row("mix", 1e9, "delayed", 1, 2, 400, 301, 60)
	bad := row("mix", 1e9, "qemu-precopy", 1, 2, 400, 500, 60)
	bad.CorruptPages = 3
	got := count([]Row{late, bad, row("mix", 1e9, "bumpless", 1, 2, 310, 300, 60),
		without(row("mix", 1e9, "bumpless", 2, 2, 0, 0, 60), "refused", "", 1)})
	if want := (totals{switchovers: 2, overruns: 2, nativeCorrupt: 3}); got != want {
		t.Errorf("count() = %+v; want %+v", got, want)
	}
}

func TestTheTableShowsMediansAndSpread(t *testing.T) {
	var b strings.Builder
	print(&b, []Row{
		row("mix", 200e6, "qemu-multifd-zstd", 1, 4, 300, 200, 100), row("mix", 200e6, "bumpless", 1, 3, 60, 40, 45),
		row("mix", 200e6, "bumpless", 2, 5, 70, 40, 47),
		without(row("hot16", 200e6, "qemu-precopy", 1, 60, 0, 0, 1400), notConverged, "", 0)})
	for _, want := range []string{"4.00 [3.00-5.00]", "0/1, not-converged (60.0 s)", "0 overruns in 2 switchovers"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, b.String())
		}
	}
}

func TestPageShowsEveryRun(t *testing.T) {
	b, err := render([]Row{
		row("mix", 200e6, "qemu-multifd-zstd", 1, 4, 300, 200, 100), row("mix", 200e6, "bumpless", 1, 3, 60, 40, 45),
		row("mix", 200e6, "bumpless", 2, 5, 70, 40, 47),
		without(row("hot16", 0, "qemu-precopy", 1, 60, 0, 0, 1400), notConverged, `<script>alert("x")</script>`, 0)})
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	for _, want := range []string{"mix, link 200M, budget 300 ms", "hot16, link unshaped, budget 300 ms",
		"bumpless: 4.00 [3.00-5.00]", "budget: 300", "not-converged", "</html>"} {
		if !strings.Contains(text, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	for _, not := range []string{"<script", "http:", "https:", "NaN", "Inf", "ZgotmplZ"} {
		if strings.Contains(text, not) {
			t.Errorf("the page has %q", not)
		}
	}
	if n := strings.Count(text, "<rect "); n != 2*panels {
		t.Errorf("%d bars; want one for each method that moved a guest in each of %d panels", n, panels)
	}
}
