package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/repo"
	"bumpless/appliance/testbed/rows"
	"bumpless/migrate/migrator"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "migrator" {
		os.Exit(migrator.Main(os.Args[2], os.Stdin, os.Stdout))
	}
	testbed.Enter()
	os.Exit(m.Run())
}

// The test uses four times the downtime budget and safety margin of the demo, because a process on a shared machine may
// wait that long for a CPU. The move-faults command itself uses the demo's values.
const (
	testBudgetMs = 1200
	testMarginMs = 120
)

// The test injects each kind of fault into one move. The phase of the move in which a fault strikes depends on the day
// of the year, so all phases are covered over time. Use the logged seed to reproduce a run.
func TestE2EEachFaultLeavesTheGuestInOnePlaceWithinItsBudget(t *testing.T) {
	cache, err := filepath.Abs(repo.Root() + "/out/cache")
	must(t, err)
	if _, err := os.Stat(filepath.Join(cache, "guest-vmlinuz")); err != nil {
		t.Fatalf("the protection guest is missing (%v): run `make guest`", err)
	}
	dir, err := os.MkdirTemp("", "bl-") // keep it short, because a socket path is limited to 108 bytes
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	h, err := newHarness(dir, options{
		binary:          "/proc/self/exe",
		cache:           cache,
		budgetMs:        testBudgetMs,
		marginMs:        testMarginMs,
		resumeLatencyMs: testbed.ResumeLatencyMs,
	})
	must(t, err)
	t.Cleanup(func() { must(t, h.Close()) })
	r, err := rows.Open[Row](t.TempDir(), "faults.json", false)
	must(t, err)
	t.Cleanup(r.Close)
	seed := uint64(time.Now().YearDay())
	t.Logf("go run ./appliance/testbed/cmd/move-faults -quick -seed %d", seed)
	p, err := options{quick: true, seed: seed}.plan()
	must(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	must(t, h.all(ctx, p, seed, 3*quickCount()/2, r, func(line string) { t.Log(line) }))
	var table strings.Builder
	broken := print(&table, r.Rows)
	t.Log("\n" + table.String())
	if broken > 0 {
		t.Errorf("%d of %d switchovers violated a guarantee; want none", broken, len(r.Rows))
	}
	met := map[string]bool{}
	for _, row := range r.Rows {
		met[row.Fault] = met[row.Fault] || row.Injected
	}
	for _, f := range faults {
		if !met[f.name] {
			t.Errorf("%s was not injected in %d switchovers", f.name, len(r.Rows))
		}
	}
}
