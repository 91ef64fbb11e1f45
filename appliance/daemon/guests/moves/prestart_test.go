package moves

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

// notes is a script for a fake migrator that records its PID and its input lines in files.
const notes = `echo $$ >>%[1]s/pids
while read line; do echo "$$ $line" >>%[1]s/lines; done
`

var coming = replicated.Move{
	ID:       "m",
	Guest:    "g",
	From:     "host-a",
	To:       "host-b",
	Epoch:    3,
	Phase:    replicated.Preparing,
	BudgetMs: 300,
}

// expecting returns a host with an instance of guest g and a pending move of it. Its fake migrators write
// their files to dir, and pid is the instance's process ID.
func expecting(t *testing.T) (h *Host, dir string, pid int) {
	t.Helper()
	h, dir = newTestHost(t), t.TempDir()
	h.runs(t, fmt.Sprintf(notes, dir))
	socket := h.Instances.Hypervisor.MoveSocket("g", 2)
	pid, _ = startIdleProcess(t, "socket,id=qmp,path="+filepath.Join(filepath.Dir(socket), "qmp"))
	h.setMove(coming)
	t.Cleanup(h.Abandon)
	return h, dir, pid
}

// linesOf waits until the file has the wanted number of lines and returns them.
func linesOf(t *testing.T, path string, want int) []string {
	t.Helper()
	for limit := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		text, _ := os.ReadFile(path) // it may not be there yet
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		if len(lines) == want && lines[0] != "" {
			return lines
		}
		if time.Now().After(limit) {
			t.Fatalf("%s: %q; want %d lines", filepath.Base(path), text, want)
		}
	}
}

func TestMoveUsesPrestartedMigrator(t *testing.T) {
	h, dir, pid := expecting(t)
	done := make(chan struct{})
	go func() { defer close(done); h.ExpectMove(t.Context(), agent.ExpectMove{Move: coming, Epoch: 2}) }()
	defer func() { <-done }()
	first := linesOf(t, filepath.Join(dir, "lines"), 1)[0]
	if want := fmt.Sprintf(`{"expected_pid":%d}`, pid); !strings.HasSuffix(first, want) {
		t.Errorf("the migrator's first input is %s; want %s", first, want)
	}
	if err := h.runMigrator(t.Context(), coming, source, migratorapi.SourceConfig{Move: "m"}); err != nil {
		t.Fatal(err)
	}
	lines := linesOf(t, filepath.Join(dir, "lines"), 2)
	if !strings.Contains(lines[1], `"move":"m"`) {
		t.Errorf("the migrator's second input is %s; want its configuration", lines[1])
	}
	linesOf(t, filepath.Join(dir, "pids"), 1)
}

func TestPrestartedMigratorEndsWithMove(t *testing.T) {
	h, dir, _ := expecting(t)
	done := make(chan struct{})
	go func() { defer close(done); h.ExpectMove(t.Context(), agent.ExpectMove{Move: coming, Epoch: 2}) }()
	linesOf(t, filepath.Join(dir, "lines"), 1)
	over := coming
	over.Phase = replicated.Finished
	h.setMove(over)
	ends(t, done)
	if g := h.expected.begin("m"); g != nil {
		t.Error("a migrator that was ended would be handed the next move")
	}
}

// The cluster state may not change for a long time, for example on an isolated host.
func TestPrestartedMigratorEndsOnPrepareTimeout(t *testing.T) {
	h, dir, _ := expecting(t)
	h.PrepareLimit = func() time.Duration { return time.Second }
	done := make(chan struct{})
	go func() { defer close(done); h.ExpectMove(t.Context(), agent.ExpectMove{Move: coming, Epoch: 2}) }()
	linesOf(t, filepath.Join(dir, "lines"), 1)
	ends(t, done)
}

func ends(t *testing.T, done <-chan struct{}) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(patience):
		t.Fatal("the migrator still waits")
	}
}

// A move still works if the migrator that was started early for it has died, or if the ExpectMove action
// arrives late.
func TestMoveWorksWithoutPrestartedMigrator(t *testing.T) {
	h, dir, _ := expecting(t)
	dead, err := spawnMigrator("/bin/true", source, dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	<-dead.Done
	if _, err := h.expected.start("m", func() (*migratorProcess, error) { return dead, nil }); err != nil {
		t.Fatal(err)
	}
	if err := h.moveDir("m").create(); err != nil {
		t.Fatal(err)
	}
	if err := h.runMigrator(t.Context(), coming, source, migratorapi.SourceConfig{Move: "m"}); err != nil {
		t.Fatal(err)
	}
	linesOf(t, filepath.Join(dir, "lines"), 1)
	h.ExpectMove(t.Context(), agent.ExpectMove{Move: coming, Epoch: 2}) // returns at once
	linesOf(t, filepath.Join(dir, "pids"), 1)
}
