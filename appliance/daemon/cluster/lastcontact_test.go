package cluster

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
)

// leaderFake is a fake leader that either returns a fixed status or hangs.
type leaderFake struct {
	status api.Status
	hangs  bool
}

func (f *leaderFake) Status(ctx context.Context) (api.Status, error) {
	if f.hangs {
		<-ctx.Done()
	}
	return f.status, ctx.Err()
}

// peerOf serves the fake leader on a socket and registers it as m's peer with the given name.
func (f *leaderFake) peerOf(t *testing.T, m *Member, name string) {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	mux := api.NewMux(slog.New(slog.DiscardHandler))
	api.Handle(mux, api.GetStatus, api.IgnoreRequest(f.Status))
	server := rpc.NewServer("host-b", mux, slog.New(slog.DiscardHandler))
	go server.Serve(l, nil)
	t.Cleanup(func() { server.Close() })
	m.Config.Set(&config.Snapshot{Site: config.Site{Hosts: []config.Host{{Name: name, LanA: "127.0.0.1"}}}})
	m.peers.clients = map[string]peer{name: {client: rpc.NewLocalClient(socket), addresses: []string{"127.0.0.1"}}}
}

func TestFollowerAsksLeaderForLastContacts(t *testing.T) {
	long, unknown := 42.0, -1.0
	for _, c := range []struct {
		what   string
		leader string
		fake   leaderFake
		known  bool
	}{
		{"the leader knows", "host-b",
			leaderFake{status: api.Status{Hosts: []api.HostStatus{{Name: "host-a", LastContactS: &long}}}}, true},
		{"the leader hangs", "host-b", leaderFake{hangs: true}, false},
		{"the leader cannot be reached", "host-c", leaderFake{}, false},
		{"no leader", "", leaderFake{}, false},
		{"an older leader reports -1", "host-b",
			leaderFake{status: api.Status{Hosts: []api.HostStatus{{Name: "host-a", LastContactS: &unknown}}}}, false},
	} {
		m := newTestMember(t)
		c.fake.peerOf(t, m, "host-b")
		began := time.Now()
		got, known := m.LastContacts(context.Background(), c.leader)["host-a"]
		if known != c.known || known && got != long {
			t.Errorf("%s: last contact with host-a = %v, known %v; want known %v", c.what, got, known, c.known)
		}
		if took := time.Since(began); took > patience {
			t.Errorf("%s: LastContacts() took %v", c.what, took)
		}
	}
}
