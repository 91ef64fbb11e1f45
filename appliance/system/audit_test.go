package system

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/console"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence/trail"
)

var silent = console.Dialogue{Writer: io.Discard}

func TestConsoleCommandsAreEnteredWithoutTheDaemonAndWithoutKeys(t *testing.T) {
	m := &machine{log: slog.New(slog.DiscardHandler), trail: trail.Open(t.TempDir(), "", consoleTrailBytes)}
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() { m.trail.Run(ctx) })
	defer writer.Wait()
	defer stop()
	gate := newConsoleGate(config.Site{RunDir: t.TempDir(), StateDir: t.TempDir()}, m.trail, m.log)
	port := &consolePort{device: "/dev/ttyS0"}
	commands := []console.Command{
		{Use: "unlock KEY", Run: func(_ io.Writer, args []string) error { return errors.New("wrong key " + args[0]) }},
		{Use: "bus PORT", Run: func(io.Writer, []string) error { return nil }},
	}
	alice, olga := api.Caller{Name: "alice", Role: api.Engineer}, api.Caller{Name: "olga", Role: api.Operator}
	// The entries show the results.
	_ = gate.guard(alice, m.audited(alice, port, commands))[0].Call(t.Context(), silent, []string{"hush"})
	_ = gate.guard(olga, m.audited(olga, port, commands))[0].Call(t.Context(), silent, []string{"hush"})
	_ = m.audited(setupUser, port, commands)[1].Call(t.Context(), silent, []string{"eth2"})

	m.trail.Flush(t.Context())
	var got []string
	for _, l := range m.trail.After(0) {
		if strings.Contains(string(l.Text), "hush") || !strings.HasPrefix(l.Origin, api.OriginConsole) {
			t.Errorf("the entry has the key, or lacks the origin: %s", l.Text)
		}
		got = append(got, strings.Join([]string{l.User, l.Action, l.Details["command"] + l.Details["arguments"],
			string(l.Result)}, " "))
	}
	want := "alice console/command unlock started; alice console/unlock  failed; " +
		"olga console/command unlock refused; setup console/bus eth2 started; setup console/bus eth2 done"
	if strings.Join(got, "; ") != want {
		t.Errorf("the entries are %q; want %q", got, want)
	}
}
