package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/api"
)

func TestDeadPathsRaiseLANOrHostAlarm(t *testing.T) {
	soon, long := 0.4, 11.0
	for _, tt := range []struct {
		what    string
		a, b    *float64
		watched time.Duration
		want    string
	}{
		{"both answer", &soon, &soon, time.Minute, ""},
		{"LAN B is down", &soon, &long, time.Minute, "lan.path-lost w/lan-b"},
		{"LAN B has never answered", &soon, nil, time.Minute, "lan.path-lost w/lan-b"},
		{"LAN B has not answered yet", &soon, nil, time.Second, ""},
		{"the host is off", &long, &long, time.Minute, "host.unreachable w"},
		{"the host has not answered yet", nil, nil, time.Second, ""},
	} {
		got := ""
		for _, a := range deadPaths("w", true,
			[]api.PathStatus{{Address: "a", LastContactS: tt.a}, {Address: "b", LastContactS: tt.b}}, tt.watched) {
			got += string(a.ID) + " " + a.Subject.String()
		}
		if got != tt.want {
			t.Errorf("%s: deadPaths() = %q; want %q", tt.what, got, tt.want)
		}
	}
	if got := deadPaths("w", false, []api.PathStatus{{Address: "a", LastContactS: &long}}, time.Minute); got != nil {
		t.Errorf("a host without a vote is off: %v; want nothing", got)
	}
}

// askedHosts records which hosts received a lease request, and whether they were asked to relay it.
type askedHosts struct {
	mu    sync.Mutex
	hosts []string
}

func TestLeaseRequestIsRelayedWhenLeaderFails(t *testing.T) {
	granted, refused := api.LeaseAnswer{Granted: true, Decided: true, Index: 7}, api.LeaseAnswer{
		Decided: true,
		Reason:  "being declared stopped",
	}
	never := func(ctx context.Context) (api.LeaseAnswer, error) { <-ctx.Done(); return api.LeaseAnswer{}, ctx.Err() }
	at := func(a api.LeaseAnswer) func(context.Context) (api.LeaseAnswer, error) {
		return func(context.Context) (api.LeaseAnswer, error) { return a, nil }
	}
	fails := func(context.Context) (api.LeaseAnswer, error) { return api.LeaseAnswer{}, errors.New("no route") }
	late := func(context.Context) (api.LeaseAnswer, error) {
		time.Sleep(50 * time.Millisecond) // gives the request to the other host time to arrive
		return granted, nil
	}
	for _, tt := range []struct {
		what, leader string
		b, c         func(context.Context) (api.LeaseAnswer, error)
		want         api.LeaseAnswer
		asked        []string
	}{
		{"the leader answers", "b", at(granted), never, granted, []string{"b"}},
		{"the leader hangs", "b", never, at(granted), granted, []string{"b", "c relays"}},
		{"the leader is not reached", "b", fails, at(granted), granted, []string{"b", "c relays"}},
		{"no leader is known", "", fails, late, granted, []string{"b relays", "c relays"}},
		{"the leader refuses", "b", at(refused), at(api.LeaseAnswer{Reason: "knows no leader"}), refused,
			[]string{"b", "c relays"}},
	} {
		var a askedHosts
		d := leaseRoutes{
			relayAfter: relayAfter,
			leader:     tt.leader,
			others:     []string{"b", "c"},
			ask: func(ctx context.Context, host string, r api.LeaseRequest) (api.LeaseAnswer, error) {
				a.mu.Lock()
				a.hosts = append(a.hosts, host+map[bool]string{true: " relays"}[r.Forward])
				a.mu.Unlock()
				if host == "b" {
					return tt.b(ctx)
				}
				return tt.c(ctx)
			},
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		got, err := d.lease(ctx, api.LeaseRequest{AskedAt: time.Second})
		cancel()
		a.mu.Lock()
		slices.Sort(a.hosts)
		if err != nil || got != tt.want || !slices.Equal(a.hosts, tt.asked) {
			t.Errorf("%s: %+v, %v from %q; want %+v from %q", tt.what, got, err, a.hosts, tt.want, tt.asked)
		}
		a.mu.Unlock()
	}
}
