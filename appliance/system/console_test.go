package system

import (
	"context"
	"io"
	"log/slog"
	"net"
	"os"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/config"
)

// The daemon must know which user is logged in at the appliance's console. It needs the user to authorize --force and
// disruptive drills, and to write the events and the signed audit records.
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
	port := m.siteConsole(site, config.Host{Name: "host-a"}, config.User{Name: "olga", Role: api.Operator}, nil)
	if status := commands.Run(t.Context(), port.Backend, io.Discard,
		[]string{"drain", "host-a", "--no-wait"}); status != commands.Done {
		t.Fatalf("drain = status %d; want it done", status)
	}
	if got, want := <-callers, (api.Caller{Name: "olga@host-a", Role: api.Operator}); got != want {
		t.Errorf("the daemon sees the caller %+v; want %+v", got, want)
	}
}
