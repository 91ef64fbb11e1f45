package testbed

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/host/lan"
	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
)

// echoLease answers a lease request with a response of the same size.
func echoLease(_ context.Context, _ api.Caller, r api.LeaseRequest) (api.LeaseAnswer, error) {
	return api.LeaseAnswer{Granted: true, Reason: r.Applied}, nil
}

// exchangeBed starts one host that serves the control API. It returns the test bed and an API client that runs outside
// the host and has an address in each LAN.
func exchangeBed(t *testing.T) (*Bed, *rpc.Client) {
	t.Helper()
	dir, bed := t.TempDir(), newBed(t, Options{Hosts: []string{hostA}})
	must(t, IP("addr add", "10.77.1.200/24", "dev", LANA))
	must(t, IP("addr add", "10.77.2.200/24", "dev", LANB))
	authority, err := pki.Init(filepath.Join(dir, "pki"), "exchange")
	must(t, err)
	files := func(name string) link.Files {
		must(t, authority.Host(name))
		at := filepath.Join(dir, "pki", name)
		return link.Files{Cert: at + ".crt", Key: at + ".key", CA: filepath.Join(dir, "pki", "ca.crt")}
	}
	served, err := files(hostA).Load()
	must(t, err)
	calling, err := files(hostB).Load()
	must(t, err)
	var listener net.Listener
	must(t, bed.Host(hostA).InNetwork(func() (err error) {
		listener, err = lan.Listen([]string{"10.77.1.1:7002", "10.77.2.1:7002"}, slog.New(slog.DiscardHandler))
		return err
	}))
	mux := api.NewMux(slog.New(slog.DiscardHandler))
	api.Handle(mux, api.PeerLease, echoLease)
	server := rpc.NewServer(hostA, mux, slog.New(slog.DiscardHandler))
	go func() { _ = server.Serve(listener, served) }()
	t.Cleanup(func() { server.Close() })
	return bed, rpc.NewClient(hostA, []string{"10.77.1.1", "10.77.2.1"}, 7002, calling)
}

// The client must choose a LAN by whether complete requests succeed on it. None of these faults of LAN A is visible
// from the connection state alone: connecting still works, or existing connections stay open.
func TestRequestsAreAnsweredWhileOneLANWorks(t *testing.T) { exchangeWithFaults(t, 15, 10*time.Second) }

// A lease lasts 3 s, and is requested every second.
func TestSpeedRequestsAreAnsweredWithinASecondWhileOneLANWorks(t *testing.T) {
	exchangeWithFaults(t, 60, time.Second)
}

// exchangeWithFaults makes n requests during each fault of LAN A. None may take longer than limit.
func exchangeWithFaults(t *testing.T, n int, limit time.Duration) {
	const long = 4000 // bytes: more than a frame
	for name, fault := range map[string]func(*testing.T, *Bed) (end func()){
		"SilentLAN": func(t *testing.T, b *Bed) func() {
			must(t, b.Stall(hostA, LANA))
			return func() { must(t, b.Heal(hostA, LANA)) }
		},
		"OneWay": func(t *testing.T, b *Bed) func() {
			_, err := b.Host(hostA).Exec(within(t),
				"ip", "neigh", "replace", "10.77.1.200", "dev", LANA, "lladdr", "02:00:00:00:00:fe", "nud", "permanent")
			must(t, err)
			return func() {}
		},
		"ThirtyPercentLost": func(t *testing.T, b *Bed) func() {
			stop, err := b.Lossy(hostA, LANA, 30)
			must(t, err)
			return func() { must(t, stop()) }
		},
		"Flapping": func(t *testing.T, b *Bed) func() {
			stop, stopped := make(chan struct{}), make(chan struct{})
			go func() {
				defer close(stopped)
				for {
					for _, change := range []func(string, string) error{b.Stall, b.Heal} {
						if err := change(hostA, LANA); err != nil {
							t.Error(err)
						}
						select {
						case <-stop:
							return
						case <-time.After(300 * time.Millisecond):
						}
					}
				}
			}()
			return func() { close(stop); <-stopped }
		},
	} {
		t.Run(name, func(t *testing.T) {
			bed, client := exchangeBed(t)
			worst := exchanges(t, client, 10, long, 0)
			end := fault(t, bed)
			worst = max(worst, exchanges(t, client, n, long, 50*time.Millisecond))
			end()
			t.Logf("the slowest exchange took %v", worst)
			if worst > limit {
				t.Errorf("an exchange took %v; want at most %v", worst, limit)
			}
		})
	}
}

// Both hosts use jumbo frames, but a switch port between them drops these frames. The fault is on both LANs, so
// switching to the other LAN does not help.
func TestRequestsAreAnsweredWhereLargeFramesAreDropped(t *testing.T) { exchangeLargeFrames(t) }

func TestSpeedRequestsAreAnsweredWithinASecondWhereLargeFramesAreDropped(t *testing.T) {
	if worst := exchangeLargeFrames(t); worst > time.Second {
		t.Errorf("an exchange took %v; want at most 1s", worst)
	}
}

// exchangeLargeFrames returns the duration of the slowest of 20 requests.
func exchangeLargeFrames(t *testing.T) time.Duration {
	bed, client := exchangeBed(t)
	for _, l := range []string{LANA, LANB} {
		_, err := bed.Host(hostA).Exec(within(t), "ip", "link", "set", l, "mtu", "9000")
		must(t, err)
		must(t, IP("link set", l, "mtu", "9000"))
		must(t, IP("link set", Port(hostA, l), "mtu", "1500"))
	}
	return exchanges(t, client, 20, 8000, 0)
}

// exchanges sends n lease requests of the given size in bytes, and returns the duration of the slowest.
func exchanges(t *testing.T, c *rpc.Client, n, bytes int, rest time.Duration) (worst time.Duration) {
	t.Helper()
	text := strings.Repeat("x", bytes)
	for range n {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		began := time.Now()
		a, err := api.PeerLease.Call(ctx, c, api.LeaseRequest{Applied: text})
		cancel()
		if err != nil || a.Reason != text {
			t.Fatalf("after %v: %v, %d bytes; want an answer", time.Since(began), err, len(a.Reason))
		}
		worst = max(worst, time.Since(began))
		time.Sleep(rest)
	}
	return worst
}
