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

func TestPathIsDownFromItsLastAnswer(t *testing.T) {
	var h pathHistory
	start := time.UnixMilli(0)
	for _, step := range []struct {
		atS      int
		contactS *float64
		up       bool
		sinceS   int
	}{
		{0, nil, true, 0},
		{5, nil, true, 0}, // not asked long enough
		{7, nil, false, 0},
		{9, new(1.0), true, 8},
		{20, new(0.5), true, 8},
		{27, new(7.0), false, 20},
		{60, new(40.01), false, 20},
	} {
		now, since := start.Add(time.Duration(step.atS)*time.Second), time.Duration(step.sinceS)*time.Second
		got := h.update(now, []api.HostPaths{{Host: "w", Paths: []api.PathStatus{{LastContactS: step.contactS}}}},
			6*time.Second)
		want := api.PathReport{To: "w", LAN: "lan-a", Up: step.up, For: now.Sub(start) - since}
		if want.SinceMs = since.Milliseconds(); len(got) != 1 || got[0] != want {
			t.Errorf("at %d s: update() = %+v; want %+v", step.atS, got, want)
		}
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
