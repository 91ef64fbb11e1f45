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

func TestReleaseDisksWaitsForTheSwitchover(t *testing.T) {
	for last, want := range map[string][]string{"pre-switchover": {"migrate-continue pre-switchover"}, "failed": nil} {
		s, script := scripted(t, func(_ string, nth int) string {
			return fmt.Sprintf(`{"status": %q}`, map[bool]string{true: "active", false: last}[nth < 3])
		})
		err := s.ReleaseDisks(within(t, 5*time.Second))
		if got := script.received(); (err == nil) != (want != nil) || !slices.Equal(got, want) {
			t.Errorf("a migration that ends as %s: ReleaseDisks() = %v and sent %q; want %q", last, err, got, want)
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
