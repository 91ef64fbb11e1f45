package rpc

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/appliance/api"
)

// Users who follow moves keep connections between hosts busy. If a lease request had to wait for such a connection, the
// host would lose its guests.
func TestWatchesDoNotBlockLease(t *testing.T) {
	s := newSite(t)
	host := s.client("host-b")
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	lines := make(chan struct{}, 2*connsPerPath)
	for range 2 * connsPerPath {
		go func() {
			// ends with the test
			_ = api.PeerProgress.Call(ctx, host, api.OperationRequest{ID: "endless"}, func(api.Progress) {
				lines <- struct{}{}
			})
		}()
	}
	for range 2 * connsPerPath {
		select {
		case <-lines:
		case <-ctx.Done():
			t.Fatal("timed out before every watcher got a progress line")
		}
	}
	asking, stop := context.WithTimeout(ctx, 2*time.Second)
	defer stop()
	if a, err := api.PeerLease.Call(asking, host, api.LeaseRequest{}); err != nil || !a.Granted {
		t.Errorf("Lease() while %d users follow a move = %+v, %v; want it granted", 2*connsPerPath, a, err)
	}
	if _, err := host.Ping(asking); err != nil {
		t.Errorf("Ping() = %v; want an answer", err)
	}
}

// An overloaded host responds late. Each new connection costs it a TLS handshake, which delays it further.
func TestSlowHostKeepsConnections(t *testing.T) {
	t.Parallel()
	var connections atomic.Int32
	host := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(5 * hedgeAfter / 2)
		_, _ = w.Write([]byte(`{"granted":true}`)) // the client checks the response
	}))
	host.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	host.StartTLS()
	defer host.Close()
	client := &Client{
		name:  "host-b",
		paths: []*path{newPath(host.Listener.Addr().String(), &tls.Config{InsecureSkipVerify: true})},
	}
	const requests = 14
	for i := range requests {
		patience := 10 * time.Second
		if i%2 == 1 {
			patience = hedgeAfter // the caller gives up before the response
		}
		asking, stop := context.WithTimeout(t.Context(), patience)
		a, err := api.PeerLease.Call(asking, client, api.LeaseRequest{})
		stop()
		if i%2 == 0 && (err != nil || !a.Granted) {
			t.Fatalf("Lease() = %+v, %v; want it granted", a, err)
		}
	}
	if n := connections.Load(); n > requests/2 {
		t.Errorf("%d requests took %d connections; want at most %d", requests, n, requests/2)
	}
}

func TestErrorNamesEveryPath(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	client := &Client{
		name:  "host-b",
		paths: []*path{newPath(silent.Addr().String(), &tls.Config{}), newPath(closed.Addr().String(), &tls.Config{})},
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*hedgeAfter)
	defer cancel()
	_, err = api.PeerLease.Call(ctx, client, api.LeaseRequest{})
	if err == nil || !strings.Contains(err.Error(), silent.Addr().String()+": no answer within") ||
		!strings.Contains(err.Error(), "connection refused") {
		t.Errorf("Lease() = %v; want an error that names both the unresponsive path and the closed path", err)
	}
}

func TestSlowLANIsNotPreferred(t *testing.T) {
	t.Parallel()
	answers := func(wait func()) *path {
		host := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			wait()
			_, _ = w.Write([]byte(`{"granted":true}`)) // the client checks the response
		}))
		t.Cleanup(host.Close)
		return newPath(host.Listener.Addr().String(), &tls.Config{InsecureSkipVerify: true})
	}
	overtaken := make(chan struct{})
	slow, fast := answers(func() { <-overtaken }), answers(func() {})
	fast.hedge = time.Minute // a busy machine must not make this LAN slow too
	client := &Client{name: "host-b", paths: []*path{slow, fast}}
	a, err := api.PeerLease.Call(t.Context(), client, api.LeaseRequest{})
	close(overtaken)
	if err != nil || !a.Granted {
		t.Fatalf("Lease() = %+v, %v; want it granted", a, err)
	}
	time.Sleep(5 * hedgeAfter) // wait for the late response
	if client.preferredPaths()[0] != fast {
		t.Error("the next request would wait for the slow LAN")
	}
}
