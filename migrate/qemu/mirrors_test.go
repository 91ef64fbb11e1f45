package qemu

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/migrate/disks"
	"bumpless/migrate/qmp"
	"bumpless/migrate/qmp/qmptest"
)

// script is a fake QEMU monitor that answers commands and records them as "name" or "name argument". It records only
// the arguments that identify a job or block node, and the arguments "state" and "force".
type script struct {
	mu       sync.Mutex
	commands []string
	// answer returns the reply to the nth call of a command, counted from 1. "" means {}, and a reply that starts with
	// "!" is an error.
	answer func(command string, nth int) string
	count  map[string]int
}

func (s *script) take(c qmptest.Command) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count[c.Execute]++
	text := c.Execute
	for _, key := range []string{"device", "id", "node-name", "state", "force"} {
		if v, there := c.Arguments[key]; there {
			text += fmt.Sprint(" ", v)
		}
	}
	answer := s.answer(c.Execute, s.count[c.Execute])
	if !strings.HasPrefix(c.Execute, "query-") {
		s.commands = append(s.commands, text)
	}
	if refused, is := strings.CutPrefix(answer, "!"); is {
		return "", errors.New(refused)
	}
	return answer, nil
}

// received returns the commands received so far, except queries.
func (s *script) received() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.commands)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// mirrored returns the Mirrors for a guest with the single disk d0.
func mirrored(s *Source) *disks.Mirrors { return disks.NewMirrors(s, []string{"d0"}, func(error) {}) }

// scripted returns a Source connected to a fake QEMU that replies with answer.
func scripted(t *testing.T, answer func(command string, nth int) string) (*Source, *script) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "q")
	s := &script{answer: answer, count: map[string]int{}}
	qmptest.Serve(t, path, s.take)
	q, err := qmp.Dial(context.Background(), path)
	must(t, err)
	t.Cleanup(func() { q.Close() })
	return &Source{socket: path, monitor: q}, s
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

const inStepJob = `[{"id": "mirror-d0", "status": "ready", "current-progress": 90, "total-progress": 100}]`

func TestInStep(t *testing.T) {
	for _, c := range []struct {
		jobs string
		all  bool
		left int64
		want string // in the error
	}{
		{inStepJob, true, 10, ""},
		{`[{"id": "mirror-d0", "status": "running", "current-progress": 1, "total-progress": 100}]`, false, 99, ""},
		{`[{"id": "mirror-d0", "status": "concluded", "error": "no space"}]`, false, 0,
			"disk d0 has ended (concluded): no space"},
		{`[{"id": "mirror-d0", "status": "aborting"}]`, false, 0, "has ended (aborting)"},
		{`[{"id": "mirror-d1", "status": "ready"}]`, false, 0, "has ended"},
		{`[]`, false, 0, "has ended"},
	} {
		s, _ := scripted(t, func(string, int) string { return c.jobs })
		all, left, err := s.InStep(within(t, time.Second), []string{"d0"})
		if (c.want == "" && (all != c.all || left != c.left || err != nil)) ||
			(c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want))) {
			t.Errorf("%s: InStep() = %v, %d, %v; want %v, %d, %q", c.jobs, all, left, err, c.all, c.left, c.want)
		}
	}
}

func TestFinishNeedsCompletedMirror(t *testing.T) {
	for _, c := range []struct {
		name      string
		concluded string // reply to query-jobs after the mirror has been cancelled
		migration string
		want      string // in the error
	}{
		{"well", `[{"id": "mirror-d0", "status": "concluded"}]`, "pre-switchover", ""},
		{"with an error", `[{"id": "mirror-d0", "status": "concluded", "error": "Input/output error"}]`,
			"pre-switchover", "did not complete: Input/output error"},
		{"without a trace", `[]`, "pre-switchover", "did not complete"},
		{"late", `[{"id": "mirror-d0", "status": "ready"}]`, "pre-switchover", "the deadline passed"},
		{"QEMU's migration failed", `[{"id": "mirror-d0", "status": "concluded"}]`, "failed",
			"QEMU's migration has failed"},
		{"QEMU does not get there", `[{"id": "mirror-d0", "status": "concluded"}]`, "active", "the deadline passed"},
	} {
		s, script := scripted(t, func(command string, nth int) string {
			switch {
			case command == "query-jobs" && nth == 1:
				return inStepJob
			case command == "query-jobs":
				return c.concluded
			case command == "query-migrate":
				return fmt.Sprintf(`{"status": %q}`, c.migration)
			}
			return ""
		})
		err := mirrored(s).Finish(within(t, 200*time.Millisecond))
		goesOn := slices.Contains(script.received(), "migrate-continue pre-switchover")
		if (c.want == "") != (err == nil) || (err != nil && !strings.Contains(err.Error(), c.want)) ||
			goesOn != (c.want == "") {
			t.Errorf("%s: Finish() = %v, QEMU goes on: %v; want %q", c.name, err, goesOn, c.want)
		}
		if want := []string{"block-job-cancel mirror-d0", "job-dismiss mirror-d0", "blockdev-del target-d0",
			"migrate-continue pre-switchover"}; c.want == "" && !slices.Equal(script.received(), want) {
			t.Errorf("%s: Finish() sent %q; want %q", c.name, script.received(), want)
		}
	}
}

func TestFinishRejectsUnsyncedMirror(t *testing.T) {
	s, script := scripted(t, func(string, int) string { return `[{"id": "mirror-d0", "status": "running"}]` })
	if err := mirrored(s).Finish(within(t, time.Second)); err == nil || len(script.received()) != 0 {
		t.Errorf("Finish() = %v and sent %q; want an error and no command", err, script.received())
	}
}

func TestRemoveLeftoverMirrors(t *testing.T) {
	s, script := scripted(t, func(command string, nth int) string {
		switch {
		case command == "query-jobs" && nth == 1:
			return `[{"id": "mirror-d0", "status": "running"}, {"id": "backup", "status": "running"}]`
		case command == "query-jobs" && nth == 2:
			return `[{"id": "mirror-d0", "status": "concluded", "error": "Operation canceled"}, ` +
				`{"id": "backup", "status": "running"}]`
		case command == "query-jobs":
			return `[{"id": "backup", "status": "running"}]`
		case command == "query-named-block-nodes":
			return `[{"node-name": "d0"}, {"node-name": "target-d0"}]`
		case command == "block-job-cancel":
			return "!it has just ended"
		}
		return ""
	})
	must(t, s.RemoveMirrors(within(t, 5*time.Second)))
	if want := []string{"block-job-cancel mirror-d0 true", "job-dismiss mirror-d0",
		"blockdev-del target-d0"}; !slices.Equal(script.received(), want) {
		t.Errorf("RemoveMirrors() sent %q; want %q, which leaves other jobs alone", script.received(), want)
	}
}

func TestTargetSizeMustMatch(t *testing.T) {
	for size, ok := range map[int]bool{1024: true, 512: false, 2048: false} {
		s, _ := scripted(t, func(string, int) string {
			return fmt.Sprintf(`[{"node-name": "d0", "image": {"virtual-size": 1024}}, `+
				`{"node-name": "target-d0", "image": {"virtual-size": %d}}]`, size)
		})
		if err := s.sameSize(within(t, time.Second), "d0"); (err == nil) != ok ||
			(!ok && !strings.Contains(err.Error(), "size_mib")) {
			t.Errorf("sameSize() of 1024 and %d bytes = %v; want good: %v", size, err, ok)
		}
	}
}

func TestRunningDetectsPause(t *testing.T) {
	for status, ok := range map[string]bool{"running": true, "paused": false, "io-error": false} {
		s, _ := scripted(t, func(string, int) string { return fmt.Sprintf(`{"status": %q}`, status) })
		if err := s.Running(within(t, time.Second)); (err == nil) != ok {
			t.Errorf("a guest that is %s: Running() = %v", status, err)
		}
	}
}

func TestPathForQEMU(t *testing.T) {
	dir := t.TempDir()
	socket := filepath.Join(dir, "nbd.sock")
	if got := pathForQEMU(os.Getpid(), socket); got != socket {
		t.Errorf("pathForQEMU() of a process without the folder = %s; want %s", got, socket)
	}
	folder, err := os.Open(dir)
	must(t, err)
	defer folder.Close()
	if got, want := pathForQEMU(os.Getpid(), socket),
		fmt.Sprintf("/proc/self/fd/%d/nbd.sock", folder.Fd()); got != want {
		t.Errorf("pathForQEMU() = %s; want %s", got, want)
	}
}
