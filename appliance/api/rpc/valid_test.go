package rpc

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/identity/pki"
)

func TestExpiryAppliesOnlyToUsers(t *testing.T) {
	s := newSite(t)
	for _, tt := range []struct {
		what, who string
		clock     time.Time
		want      string // "" if the request must succeed
	}{
		{"valid user certificate", "operator", time.Now(), ""},
		{"expired user certificate", "operator", time.Date(2099, 1, 2, 3, 4, 0, 0, time.UTC),
			"the clock of host-a shows 2099-01-02 03:04 UTC"},
		{"user certificate that is not yet valid", "operator", time.Date(2006, 1, 2, 3, 4, 0, 0, time.UTC),
			"is not valid before"},
		{"expired host certificate", "host-b", time.Date(2099, 1, 2, 3, 4, 0, 0, time.UTC), ""},
	} {
		s.clock.Store(&tt.clock)
		err := s.client(tt.who).try(api.GetStatus.Route)
		var r *api.Refusal
		if tt.want == "" && err != nil ||
			tt.want != "" &&
				(!errors.As(err, &r) || r.Code != "invalid-certificate" || !strings.Contains(r.Text, tt.want)) {
			t.Errorf("%s: %v; want %q", tt.what, err, tt.want)
		}
	}
}

func TestRevocationHitsOpenConnection(t *testing.T) {
	s := newSite(t)
	for _, who := range []string{"engineer", "host-b"} {
		c := s.client(who)
		if err := c.try(api.GetStatus.Route); err != nil {
			t.Fatal(err)
		}
		serial, err := pki.SerialOf(s.pki + "/" + who + ".crt")
		if err != nil {
			t.Fatal(err)
		}
		s.revoked.Store(&serial)
		if err := c.try(api.GetStatus.Route); err == nil || !strings.Contains(err.Error(), "revoked") {
			t.Errorf("%s: status = %v; want it refused as revoked", who, err)
		}
	}
}

// A slow LAN can deliver a request after its duplicate has arrived over the other LAN.
func TestDuplicatesAreHandledOnce(t *testing.T) {
	r := newResponseCache()
	var done atomic.Int32
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			out, err := r.once("kim", "1", func() ([]byte, error) {
				time.Sleep(20 * time.Millisecond)
				return []byte{byte(done.Add(1))}, nil
			})
			if string(out) != "\x01" || err != nil {
				t.Errorf("once() = %v, %v; want the first answer", out, err)
			}
		})
	}
	all.Wait()
	for _, key := range []string{"", "", "1"} {
		if _, err := r.once("eva", key, func() ([]byte, error) { done.Add(1); return nil, nil }); err != nil {
			t.Error(err)
		}
	}
	if done.Load() != 4 {
		t.Errorf("%d requests were carried out; want 4", done.Load())
	}
	for i := range 2 * maxCachedResponses {
		if _, err := r.once("kim", strings.Repeat("x", i+1), func() ([]byte, error) { return nil, nil }); err != nil {
			t.Error(err)
		}
	}
	if len(r.known) > maxCachedResponses || len(r.order) != len(r.known) {
		t.Errorf("the cache has %d responses and %d queue entries; want equal counts of at most %d", len(r.known),
			len(r.order), maxCachedResponses)
	}
}

func TestRequestFallsBackToOtherLAN(t *testing.T) {
	s := newSite(t)
	c := s.client("host-b")
	dead := NewClient("host-a", []string{"127.0.0.2"}, s.port, s.tls(s.pki, "host-b")).paths[0] // nothing listens there
	c.paths = append([]*path{dead}, c.paths...)
	for range 3 {
		if _, err := api.PeerLease.Call(context.Background(), c, api.LeaseRequest{}); err != nil {
			t.Fatal(err)
		}
	}
	if got := c.Paths(); got[0].Up || got[0].Error == "" || !got[1].Up || got[1].LastContactS == nil {
		t.Errorf("Paths() = %+v; want the second one to work", got)
	}
	if c.preferredPaths()[0] == dead {
		t.Error("the dead address is still the preferred path")
	}
}
