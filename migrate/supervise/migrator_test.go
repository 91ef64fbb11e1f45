package supervise

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/migrate/migratorapi"
)

const patience = 20 * time.Second

// started starts a fake migrator that runs the given shell script, and returns it with its directory.
func started(t *testing.T, script string) (g *Migrator, dir string) {
	t.Helper()
	dir = t.TempDir()
	binary := filepath.Join(dir, "bumpless")
	if err := os.WriteFile(binary, []byte("#!/bin/sh\n"+script), 0o700); err != nil {
		t.Fatal(err)
	}
	g, err := Start(binary, "source", dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.End)
	return g, dir
}

// recorder records the phases of a move that a migrator reports.
type recorder struct {
	mu     sync.Mutex
	phases []string
}

func (h *recorder) record(e migratorapi.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.phases = append(h.phases, string(e.Phase))
}

func (h *recorder) all() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Join(h.phases, "|")
}

// notes is a script prefix that sets $given to a file next to the binary, in which the script records its input.
const notes = `given="${0%/*}/given"; `

// given returns the input that a fake migrator has recorded. Its script must start with the prefix notes.
func given(t *testing.T, dir string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, "given"))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func ends(t *testing.T, g *Migrator) {
	t.Helper()
	select {
	case <-g.Done:
	case <-time.After(patience):
		t.Fatal("the migrator did not exit")
	}
}

func TestMigratorCommandsAndEvents(t *testing.T) {
	g, dir := started(t, notes+`echo "$@" >&2
while read line; do echo "$line" >>"$given"; echo '{"phase":"stream"}'; done
echo '{"result":{"outcome":"moved","stop_ms":7}}'`)
	var h recorder
	if err := g.Prestart(migratorapi.Prestart{PID: 7}); err != nil {
		t.Fatal(err)
	}
	if err := g.Begin(map[string]int{"budget_ms": 300}, h.record); err != nil {
		t.Fatal(err)
	}
	g.Send("go")
	g.Refuse("no lease")
	g.LetGo()
	ends(t, g)
	want := `{"budget_ms":300}
{"command":"go","reason":""}
{"command":"no","reason":"no lease"}
`
	if got := given(t, dir); !strings.HasSuffix(got, want) { // the Prestart line comes first
		t.Errorf("the migrator received %s; want %s at the end", got, want)
	}
	if got := h.all(); !strings.HasSuffix(got, "stream|stream|stream|") {
		t.Errorf("the migrator reported %q; want three phases and its result", got)
	}
	if g.Result == nil || g.Result.Outcome != migratorapi.Moved || g.Result.StopMs != 7 || g.Garbled != nil {
		t.Errorf("Result = %+v, Garbled = %v; want the migrator's result", g.Result, g.Garbled)
	}
	if log, err := os.ReadFile(filepath.Join(dir, "source.log")); err != nil || string(log) != "migrator source\n" {
		t.Errorf("the migrator's log has %q, %v; want its arguments", log, err)
	}
	if g.Alive() || g.CPUSeconds() < 0 {
		t.Error("the migrator is still running, or its CPU time is negative")
	}
}

func TestGarbledLineIsRecorded(t *testing.T) {
	g, _ := started(t, `read line
echo '{"phase":"stream"}'
echo 'panic: out of memory'
echo '{"phase":7}'
echo '{"phase":"stop"}'`)
	var h recorder
	if err := g.Begin(struct{}{}, h.record); err != nil {
		t.Fatal(err)
	}
	ends(t, g)
	if got := h.all(); got != "stream|stop" || g.Result != nil {
		t.Errorf("the migrator reported %q with the result %+v; want two phases and no result", got, g.Result)
	}
	if g.Garbled == nil || !strings.Contains(g.Garbled.Error(), "a line of the source migrator is not understood") ||
		!strings.Contains(g.Garbled.Error(), "'p'") {
		t.Errorf("Garbled = %v; want the first of the two lines", g.Garbled)
	}
}

func TestOverlongLineKillsMigrator(t *testing.T) {
	g, _ := started(t, `read line; head -c 2000000 /dev/zero; sleep 600`)
	if err := g.Begin(struct{}{}, func(migratorapi.Event) {}); err != nil {
		t.Fatal(err)
	}
	ends(t, g)
}

func TestAbortKillsHungMigrator(t *testing.T) {
	g, _ := started(t, `exec sleep 600`)
	g.Abort(context.Background(), 10*time.Millisecond, "the move is over")
	ends(t, g)
}

func TestAbortGivesGracePeriod(t *testing.T) {
	g, dir := started(t, notes+`read line; sleep 0.1; echo "$line" >"$given"`)
	g.Abort(context.Background(), patience, "the move is over")
	if got, want := given(t, dir), `{"command":"abort","reason":"the move is over"}`+"\n"; got != want {
		t.Errorf("the migrator received %s; want %s", got, want)
	}
}

func TestStartFailureIsError(t *testing.T) {
	for _, c := range []struct{ binary, dir, want string }{
		{"/nowhere/bumpless", t.TempDir(), "start the source migrator: "},
		{"/bin/true", "/nowhere", "source.log"},
	} {
		if _, err := Start(c.binary, "source", c.dir, nil); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Start(%s, %s) = %v; want an error with %q", c.binary, c.dir, err, c.want)
		}
	}
	refuses := func(*exec.Cmd) error { return context.Canceled }
	if _, err := Start("/bin/true", "source", t.TempDir(), refuses); err == nil {
		t.Error("Start() = nil although it was not started")
	}
}

func TestBeginAfterExitIsError(t *testing.T) {
	g, _ := started(t, `exit 0`)
	ends(t, g)
	if err := g.Begin(struct{}{}, func(migratorapi.Event) {}); err == nil ||
		!strings.Contains(err.Error(), "send its configuration") {
		t.Errorf("Begin() = %v; want an error", err)
	}
	g.Send("go") // sending to a process that has exited must be harmless
	g.End()
}
