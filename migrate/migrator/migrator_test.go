package migrator

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/migratorapi"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "migrator" {
		os.Exit(Main(os.Args[2], os.Stdin, os.Stdout))
	}
	if len(os.Args) > 3 && os.Args[1] == "fakexl" {
		os.Exit(fakeXL(os.Args[2]).main(os.Args[3:]))
	}
	os.Exit(m.Run())
}

// sourceProcess starts the source's migrator as a child process, as the daemon does.
func (b *bench) sourceProcess() (cmd *exec.Cmd, stdin io.WriteCloser, lines *bufio.Scanner, stdout io.Closer) {
	b.t.Helper()
	cmd = exec.Command("/proc/self/exe", "migrator", "source")
	stdin, err := cmd.StdinPipe()
	must(b.t, err)
	out, err := cmd.StdoutPipe()
	must(b.t, err)
	must(b.t, cmd.Start())
	b.t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }) // it may have ended
	must(b.t, json.NewEncoder(stdin).Encode(b.source))
	return cmd, stdin, bufio.NewScanner(out), out
}

// destinationOnly starts the destination in this process.
func (b *bench) destinationOnly() {
	b.t.Helper()
	source := b.source
	b.source.BudgetMs = -1 // begin starts both sides; an invalid budget makes its source exit at once
	b.begin()
	b.result(0)
	source.Addresses = b.source.Addresses
	b.source = source
}

func phaseIn(t *testing.T, lines *bufio.Scanner, p migratorapi.Phase) {
	t.Helper()
	for lines.Scan() {
		var e migratorapi.Event
		if json.Unmarshal(lines.Bytes(), &e) == nil && e.Phase == p {
			return
		}
	}
	t.Fatalf("the migrator ended before %s", p)
}

func waitUntil(t *testing.T, what string, limit time.Duration, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(limit); !ok(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited %v for %s", limit, what)
		}
	}
}

// drainingProcess starts a move whose source side is a separate process, and pauses it after the guest has been
// stopped, before the remaining pages are sent.
func drainingProcess(t *testing.T) (b *bench, stdin io.WriteCloser, lines *bufio.Scanner, stdout io.Closer) {
	t.Helper()
	b = newBench(t)
	b.source.BudgetMs, b.source.PauseAt = 20_000, migratorapi.Draining
	b.destinationOnly()
	_, stdin, lines, stdout = b.sourceProcess()
	phaseIn(t, lines, migratorapi.Draining)
	if status, _ := b.src.is(); status != "paused" {
		t.Fatalf("the guest is %s; want paused", status)
	}
	return b, stdin, lines, stdout
}

// Killing the daemon closes the migrator's standard input and output. The process must still resume the
// stopped guest, even though it cannot report that.
func TestRollbackWhenDaemonIsKilled(t *testing.T) {
	b, stdin, _, stdout := drainingProcess(t)
	stdout.Close()
	stdin.Close()
	waitUntil(t, "the guest to run on", 2*time.Second, func() bool { s, _ := b.src.is(); return s == "running" })
}

// A hung daemon reads no events, so reporting progress must not block.
func TestReportDoesNotBlock(t *testing.T) {
	out, in := io.Pipe() // unbuffered, so writes block until they are read
	defer out.Close()
	p := newProcess(in)
	begun := time.Now()
	for range 5 * lineBacklog {
		p.report(migratorapi.Event{Phase: migratorapi.Stopped})
	}
	if d := time.Since(begun); d > 2*time.Second {
		t.Errorf("report() took %v without a reader; want no wait", d)
	}
	go func() { _, _ = io.Copy(io.Discard, out) }()
	if status := p.end(migratorapi.Result{Outcome: migratorapi.Moved}); status != 0 {
		t.Errorf("end(moved) = %d; want 0", status)
	}
}

func TestLastLineHasResult(t *testing.T) {
	for name, c := range map[string]struct{ role, in, why string }{
		"no configuration":               {"source", "", "no configuration"},
		"none after a move was expected": {"source", `{"expected_pid":1}` + "\n", "no configuration"},
		"not JSON":                       {"source", "hello\n", "read the migrator's configuration"},
		"another role":                   {"middle", "{}\n", "want source or destination"},
		"no policy":                      {"source", `{"budget_ms":100}` + "\n", "no policy"},
		"no monitor":                     {"destination", `{"qmp":"/nonexistent"}` + "\n", "connect to QEMU's monitor"},
		"a configuration of 2 MiB":       {"source", strings.Repeat(" ", 2<<20), "no configuration"},
	} {
		var out strings.Builder
		if status := Main(c.role, strings.NewReader(c.in), &out); status != 1 {
			t.Errorf("%s: Main() = %d; want 1", name, status)
		}
		all := strings.Split(strings.TrimSpace(out.String()), "\n")
		var e migratorapi.Event
		err := json.Unmarshal([]byte(all[len(all)-1]), &e)
		if err != nil || e.Result == nil || e.Result.Outcome != migratorapi.Failed ||
			!strings.Contains(e.Result.Reason, c.why) {
			t.Errorf("%s: the last line is %q; want failed because of %q", name, all[len(all)-1], c.why)
		}
	}
}

func TestDaemonAnswerDecidesStop(t *testing.T) {
	for _, c := range []struct {
		early, answer string // commands sent before and after the process asks to stop the guest
		outcome       migratorapi.Outcome
		why           string
	}{
		{"", `{"command":"go"}`, migratorapi.Moved, ""},
		{"", `{"command":"no","reason":"the partner is ill"}`, migratorapi.Refused, "the partner is ill"},
		{"", `{"command":"abort","reason":"enough"}`, migratorapi.Failed, "aborted by the daemon: enough"},
		// A permission ("go") that was sent before the process asked to stop the guest does not count.
		{`{"command":"go"}`, `{"command":"no","reason":"the lease ran out"}`, migratorapi.Refused, "the lease ran out"},
	} {
		b := newBench(t)
		b.source.AskToStop = true
		b.destinationOnly()
		_, stdin, lines, _ := b.sourceProcess()
		_, err := io.WriteString(stdin, c.early+"\n")
		must(t, err)
		phaseIn(t, lines, migratorapi.AskingStop)
		_, err = io.WriteString(stdin, "not a command\n"+c.answer+"\n")
		must(t, err)
		var last migratorapi.Event
		for lines.Scan() {
			last = migratorapi.Event{}
			must(t, json.Unmarshal(lines.Bytes(), &last))
		}
		if last.Result == nil || last.Result.Outcome != c.outcome || !strings.Contains(last.Result.Reason, c.why) {
			t.Errorf("%s: %+v; want %s because of %q", c.answer, last.Result, c.outcome, c.why)
		}
	}
}

func TestPausedMigratorContinues(t *testing.T) {
	b, stdin, lines, _ := drainingProcess(t)
	time.Sleep(50 * time.Millisecond)
	if status, _ := b.src.is(); status != "paused" {
		t.Fatalf("the guest is %s; want paused", status)
	}
	_, err := io.WriteString(stdin, "{\"command\":\"on\"}\n")
	must(t, err)
	phaseIn(t, lines, migratorapi.Running)
	b.guest("dst")
}
