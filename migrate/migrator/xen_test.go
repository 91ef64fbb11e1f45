package migrator

import (
	"bufio"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/xen"
)

// newXenBench is a bench whose guest runs under Xen.
func newXenBench(t *testing.T) (*bench, fakeXL) {
	t.Helper()
	b, x := newBench(t), useFakeXL(t)
	b.source.Domain, b.destination.Domain = "g", "g"
	b.source.BudgetMs = 20_000 // generous, because starting the fake xl processes is slow on a busy machine
	return b, x
}

func TestXenMove(t *testing.T) {
	for _, policy := range []string{"precopy", "bumpless", "layered"} {
		b, x := newXenBench(t)
		b.source.Policy = policy
		b.begin()
		if r := b.result(0); r.Outcome != migratorapi.Moved || !r.DigestEqual || r.Passes < 5 {
			t.Fatalf("%s: %+v; want moved after 5 passes", policy, r)
		}
		x.runs(t, "destination")
		x.sameMemory(t)
		if x.get("source") != "destroyed" {
			t.Errorf("%s: the source's instance is %s; want it destroyed", policy, x.get("source"))
		}
	}
}

func TestXenRollback(t *testing.T) {
	for phase, want := range map[migratorapi.Phase]string{migratorapi.Stopped: "deadline",
		migratorapi.Draining: "deadline", migratorapi.AtReady: "deadline"} {
		b, x := newXenBench(t)
		b.source.BudgetMs, b.source.PauseAt = 700, phase // pause until the deadline
		b.begin()
		if r := b.result(0); r.Outcome != migratorapi.RolledBack || !strings.Contains(r.Reason, want) {
			t.Errorf("late in %s: %+v; want rolled back because of the %s", phase, r, want)
		}
		x.runs(t, "source")
	}
}

// If Xen's xl tool gives up the guest only after the move's deadline, the move is not committed and xl resumes the
// guest.
func TestXenLateYieldRollsBack(t *testing.T) {
	b, x := newXenBench(t)
	x.set("slow", "yes")
	b.source.BudgetMs = 600
	b.begin()
	if r := b.result(0); r.Outcome != migratorapi.RolledBack || b.committed() {
		t.Errorf("%+v, committed: %v; want rolled back", r, b.committed())
	}
	x.runs(t, "source")
}

// If the source's migrator dies before it commits the move, the guest keeps running at the source.
func TestXenSourceMigratorDies(t *testing.T) {
	for _, phase := range []migratorapi.Phase{migratorapi.Streaming, migratorapi.Stopped, migratorapi.AtReady} {
		b, x := newXenBench(t)
		b.source.PauseAt = phase
		b.destinationOnly()
		cmd, _, lines, _ := b.sourceProcess()
		phaseIn(t, lines, phase)
		must(t, cmd.Process.Kill())
		b.result(1)
		x.runs(t, "source")
	}
}

func TestXenWaitsForDaemonAfterCommit(t *testing.T) {
	for word, where := range map[xen.Command]string{xen.Resume: "source", xen.Runs: "nowhere"} {
		b, x := newXenBench(t)
		b.source.PauseAt = migratorapi.Committed
		b.destinationOnly()
		cmd, _, lines, _ := b.sourceProcess()
		phaseIn(t, lines, migratorapi.Committed)
		must(t, cmd.Process.Kill())
		b.result(1) // COMMIT was not sent
		time.Sleep(100 * time.Millisecond)
		if got := x.get("source"); got != "suspended" {
			t.Fatalf("after COMMIT the source's instance is %s; want it suspended until the daemon decides", got)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		must(t, xen.Notify(ctx, b.source.RunDir, word))
		x.runs(t, where)
	}
}

// If the destination's migrator dies, the xl tool there destroys the received guest if it has not been started
// yet, and leaves it alone if it is running.
func TestXenDestinationMigratorDies(t *testing.T) {
	for _, c := range []struct {
		phase migratorapi.Phase
		want  migratorapi.Outcome
		word  xen.Command // where the daemon decides that the committed guest runs
		runs  string
	}{
		{migratorapi.Draining, migratorapi.RolledBack, "", "source"},
		{migratorapi.Loading, migratorapi.RolledBack, "", "source"},
		{migratorapi.AtReady, migratorapi.RolledBack, "", "source"},
		{migratorapi.Committed, migratorapi.InDoubt, xen.Resume, "source"},
		{migratorapi.Running, migratorapi.InDoubt, xen.Runs, "destination"},
	} {
		b, x := newXenBench(t)
		b.destination.PauseAt = c.phase
		process, lines := b.destinationProcess()
		result := make(chan migratorapi.Result, 1)
		go func() { result <- ended(runSource(t.Context(), b.source, b.daemon())) }()
		phaseIn(t, lines, c.phase)
		must(t, process.Kill())
		if r := <-result; r.Outcome != c.want {
			t.Errorf("killed in %s: %+v; want %s", c.phase, r, c.want)
		}
		if c.word != "" {
			if x.get("source") == "running" {
				t.Errorf("killed in %s: the source resumed the guest before the daemon decided", c.phase)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			must(t, xen.Notify(ctx, b.source.RunDir, c.word))
			cancel()
		}
		x.runs(t, c.runs)
	}
}

// destinationProcess starts the destination's migrator as a child process, as the daemon does.
func (b *bench) destinationProcess() (*os.Process, *bufio.Scanner) {
	b.t.Helper()
	cmd := exec.Command("/proc/self/exe", "migrator", "destination")
	in, err := cmd.StdinPipe()
	must(b.t, err)
	out, err := cmd.StdoutPipe()
	must(b.t, err)
	must(b.t, cmd.Start())
	b.t.Cleanup(func() { in.Close(); _ = cmd.Process.Kill(); _ = cmd.Wait() }) // it may have ended
	must(b.t, json.NewEncoder(in).Encode(b.destination))
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		var e migratorapi.Event
		must(b.t, json.Unmarshal(lines.Bytes(), &e))
		if len(e.Addresses) > 0 {
			b.source.Addresses = e.Addresses
			return cmd.Process, lines
		}
	}
	b.t.Fatal("the destination's migrator does not listen")
	return nil, nil
}
