package xen

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// slowToGiveUp is a fake `xl migrate-receive` that needs a moment to notice the end of its input. Like the real one, it
// exits without destroying the received guest if it cannot write its status report to standard output
// (tools/xl/xl_migrate.c, migrate_receive).
const slowToGiveUp = `#!/bin/sh
trap '' PIPE
printf 'xl migration receiver ready, send binary domain data.\n'
cat >/dev/null
sleep 0.2
printf 'my copy unpause results are as follows\0\3' || exit 1
echo >"$XL_DESTROYED"
`

func TestCancelDestroysInstance(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "xl"), []byte(slowToGiveUp), 0o755); err != nil {
		t.Fatal(err)
	}
	destroyed := filepath.Join(dir, "destroyed")
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("XL_DESTROYED", destroyed)
	d := NewDestination(Identity{})
	if _, _, err := d.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.Close()
	select {
	case <-d.Gone():
	case <-time.After(10 * time.Second):
		t.Fatal("xl does not end")
	}
	if _, err := os.Stat(destroyed); err != nil {
		t.Errorf("xl did not destroy the received instance: %v", err)
	}
}

func TestEndlessXLOutputIsAnError(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "xl"), []byte("#!/bin/sh\nexec head -c 100000000 /dev/zero\n"), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if err := running(t.Context(), "g"); err == nil || len(err.Error()) > 1000 {
		t.Errorf("running() = %.1000v; want a short error", err)
	}
}
