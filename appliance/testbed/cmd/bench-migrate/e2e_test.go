package main

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/repo"
	"bumpless/migrate/migrator"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "migrator" {
		os.Exit(migrator.Main(os.Args[2], os.Stdin, os.Stdout))
	}
	testbed.Enter()
	os.Exit(m.Run())
}

// The test moves a guest with one QEMU method and back with Bumpless. It checks that every metric is recorded, but not
// the values.
func TestE2EAMoveIsMeasured(t *testing.T) {
	cache, err := filepath.Abs(repo.Root() + "/out/cache")
	must(t, err)
	if _, err := os.Stat(filepath.Join(cache, "guest-vmlinuz")); err != nil {
		t.Fatalf("the protection guest is missing (%v): run `make guest`", err)
	}
	dir, err := os.MkdirTemp("", "bl-") // keep it short, because a socket path is limited to 108 bytes
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	g, err := newRig(dir, "/proc/self/exe", cache)
	must(t, err)
	t.Cleanup(func() { must(t, g.close()) })
	r, err := openResults(t.TempDir(), false)
	must(t, err)
	t.Cleanup(r.Close)
	selected, err := selection{}.only("idle/1G/qemu-multifd-zstd,bumpless")
	must(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	must(t, g.all(ctx, plan(selected, 1, true), r))
	if len(r.Rows) != 2 {
		t.Fatalf("%d rows; want 2", len(r.Rows))
	}
	for _, row := range r.Rows {
		t.Logf("%s: %s", row.Method, row.line())
		if row.Outcome != moved || row.TotalS <= 0 || row.StopMs <= 0 || row.BlackoutMs <= 0 || row.LinkBytes <= 0 ||
			row.CorruptPages != 0 {
			t.Errorf("%+v; want it moved, and every figure", row)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
