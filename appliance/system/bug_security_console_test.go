//go:build knownbugs

package system

import (
	"context"
	"io"
	"log/slog"
	"net"
	"os"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/config"
)

// whoAsks notes whom the daemon takes for the caller.
type whoAsks struct {
	*apitest.Daemon
	by api.Caller
}

func (w *whoAsks) Drain(ctx context.Context, by api.Caller, r api.HostRequest) (api.Accepted, error) {
	w.by = by
	return w.Daemon.Drain(ctx, by, r)
}

// The daemon decides about --force and about drills that stop guests, and writes the events and
// the signed records: it must know who has logged in at an appliance's console.
func TestTheDaemonKnowsWhoSitsAtAnAppliancesConsole(t *testing.T) {
	dir, err := os.MkdirTemp("", "bl-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	site, log := config.Site{Site: "north", RunDir: dir}, slog.New(slog.DiscardHandler)
	daemon := &whoAsks{Daemon: &apitest.Daemon{}}
	l, err := net.Listen("unix", config.SocketPath(site))
	if err != nil {
		t.Fatal(err)
	}
	server := rpc.NewServer("host-a", daemon, struct{ api.HostBackend }{}, log)
	go server.Serve(l, nil)
	defer server.Close()

	m := &machine{log: log}
	port := m.siteConsole(site, config.Host{Name: "host-a"}, config.User{Name: "olga", Role: api.Operator}, nil)
	commands.Run(t.Context(), port.Backend, io.Discard, []string{"drain", "host-a", "--force", "--no-wait"})
	if want := (api.Caller{Name: "olga@host-a", Role: api.Operator}); daemon.by != want {
		t.Errorf("the daemon takes the order for one of %+v; want %+v", daemon.by, want)
	}
}
