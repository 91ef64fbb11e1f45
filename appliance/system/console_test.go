package system

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/console"
	"bumpless/appliance/config"
)

// The daemon must know which user is logged in at the appliance's console. It needs the user to authorize --force and
// disruptive drills, and to write the events and the signed signed records.
func TestConsolePassesUserToDaemon(t *testing.T) {
	dir, err := os.MkdirTemp("", "bl-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	site, log := config.Site{Site: "north", RunDir: dir}, slog.New(slog.DiscardHandler)
	mux, callers := api.NewMux(log), make(chan api.Caller, 1)
	api.Handle(mux, api.Drain, func(_ context.Context, by api.Caller, _ api.HostRequest) (api.Accepted, error) {
		callers <- by
		return api.Accepted{}, nil
	})
	l, err := net.Listen("unix", config.SocketPath(site))
	if err != nil {
		t.Fatal(err)
	}
	server := rpc.NewServer("host-a", mux, log)
	go server.Serve(l, nil)
	defer server.Close()

	m := &machine{log: log}
	port := m.siteConsole(site, config.Host{Name: "host-a"}, config.User{Name: "olga", Role: api.Operator}, nil,
		consoleGate{})
	if status := commands.Run(t.Context(), port.Backend, io.Discard,
		[]string{"host", "drain", "host-a", "--no-wait"}); status != commands.Done {
		t.Fatalf("drain = status %d; want it done", status)
	}
	if got, want := <-callers, (api.Caller{Name: "olga", Role: api.Operator}); got != want {
		t.Errorf("the daemon sees the caller %+v; want %+v", got, want)
	}
}

// The test walks every command of the machine with every role, first while the daemon is down and then while it runs.
func TestConsoleCommandsAreAuthorisedAndRecorded(t *testing.T) {
	dir, err := os.MkdirTemp("", "bl-") // t.TempDir is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	site := config.Site{RunDir: dir, StateDir: dir}
	var systemLog, daemonLog lockedText
	m := &machine{log: slog.New(slog.NewTextHandler(&systemLog, nil))}
	gate := newConsoleGate(site, nil, m.log)
	reads := []string{"versions", "data", "log", "ports", "apply-config"}
	installs := []string{"csr", "install", "reboot", "poweroff", "secure-boot"}

	walk := func(log *lockedText) {
		for _, role := range []string{api.Viewer, api.Operator, api.Engineer, api.Installer, api.SecurityAdmin} {
			user := config.User{Name: "u", Role: role}
			for _, c := range m.siteConsole(site, config.Host{}, user, nil, gate).Commands {
				name, ran := strings.Fields(c.Use)[0], false
				read := slices.Contains(reads, name)
				want := read || role == api.Engineer || role == api.Installer && slices.Contains(installs, name)
				if want || name != "bus" { // bus without arguments is harmless, so it runs as the console offers it
					c.Converse, c.Run = nil, func(io.Writer, []string) error { ran = true; return nil }
					c = gate.guard(api.Caller{Name: "u", Role: role}, []console.Command{c})[0]
				}
				var refusal *api.Refusal
				if err := c.Call(t.Context(), silent, nil); ran != want || errors.As(err, &refusal) == want {
					t.Errorf("%s runs %s: ran = %v, error %v; want %v", role, name, ran, err, want)
				}
				if text := log.take(); !read && !strings.Contains(text, "caller=u role="+role) {
					t.Errorf("%s runs %s: the log has %q; want the user", role, name, text)
				}
			}
		}
	}
	walk(&systemLog)

	l, err := net.Listen("unix", config.SocketPath(site))
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.NewTextHandler(&daemonLog, nil))
	server := rpc.NewServer("host-a", newConsoleGate(site, nil, log).fallback, log)
	go server.Serve(l, nil)
	defer server.Close()
	walk(&daemonLog)
	if text := systemLog.take(); text != "" {
		t.Errorf("while the daemon ran, the console decided: %s", text)
	}
}

// An older release can have known vulnerabilities, so a downgrade needs the same role at the console as over the API.
func TestConsoleDowngradeNeedsEngineer(t *testing.T) {
	dir := t.TempDir()
	gate := newConsoleGate(config.Site{RunDir: dir, StateDir: dir}, nil, slog.New(slog.DiscardHandler))
	for _, c := range []struct {
		role, args string
		want       bool
	}{
		{api.Installer, "old.bundle retry downgrade", false},
		{api.Installer, "new.bundle retry", true},
		{api.Engineer, "old.bundle downgrade", true},
	} {
		ran := false
		install := console.Command{Use: "install FILE", Run: func(io.Writer, []string) error { ran = true; return nil }}
		install = gate.guard(api.Caller{Name: "u", Role: c.role}, []console.Command{install})[0]
		if err := install.Call(t.Context(), silent, strings.Fields(c.args)); ran != c.want {
			t.Errorf("%s runs install %s: ran = %v, error %v; want %v", c.role, c.args, ran, err, c.want)
		}
	}
}

// lockedText is a buffer that a server's goroutines can write to.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lockedText) take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.text.Reset()
	return l.text.String()
}
