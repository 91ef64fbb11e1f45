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
	"bumpless/appliance/pki"
)

func TestPeopleAreHeldToTheDatesOfTheirCertificatesAndHostsAreNot(t *testing.T) {
	s := newSite(t)
	for _, tt := range []struct {
		what, who string
		clock     time.Time
		want      string // "" when it is answered
	}{
		{"a person today", "operator", time.Now(), ""},
		{"a person after the end", "operator", time.Date(2099, 1, 2, 3, 4, 0, 0, time.UTC), "the clock of host-a says 2099-01-02 03:04 UTC"},
		{"a person before the beginning", "operator", time.Date(2006, 1, 2, 3, 4, 0, 0, time.UTC), "begins on"},
		{"a host after the end", "host-b", time.Date(2099, 1, 2, 3, 4, 0, 0, time.UTC), ""},
	} {
		s.clock.Store(&tt.clock)
		err := s.client(tt.who).try(api.GetStatus.Route)
		var r *api.Refusal
		if tt.want == "" && err != nil || tt.want != "" && (!errors.As(err, &r) || r.Code != "invalid-certificate" || !strings.Contains(r.Text, tt.want)) {
			t.Errorf("%s: %v; want %q", tt.what, err, tt.want)
		}
	}
}

func TestARevokedCertificateIsRefusedOnAConnectionThatExists(t *testing.T) {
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

// A LAN that is slow, and not dead, delivers an order that has gone over the other one.
func TestTheCopiesOfARequestAreCarriedOutOnce(t *testing.T) {
	var r replays
	var done atomic.Int32
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			out, err := r.once("OPERATOR kim 1", func() ([]byte, error) {
				time.Sleep(20 * time.Millisecond)
				return []byte{byte(done.Add(1))}, nil
			})
			if string(out) != "\x01" || err != nil {
				t.Errorf("once() = %v, %v; want the first answer", out, err)
			}
		})
	}
	all.Wait()
	for _, key := range []string{"", "", "OPERATOR eva 1"} {
		if _, err := r.once(key, func() ([]byte, error) { done.Add(1); return nil, nil }); err != nil {
			t.Error(err)
		}
	}
	if done.Load() != 4 {
		t.Errorf("%d requests were carried out; want 4", done.Load())
	}
	for i := range 2 * maxReplays {
		if _, err := r.once(strings.Repeat("x", i+1), func() ([]byte, error) { return nil, nil }); err != nil {
			t.Error(err)
		}
	}
	if len(r.known) > maxReplays || len(r.order) != len(r.known) {
		t.Errorf("%d answers are kept, %d in order; want %d at most", len(r.known), len(r.order), maxReplays)
	}
}

func TestARequestGoesOverTheOtherAddressWhenOneIsSilent(t *testing.T) {
	s := newSite(t)
	c := s.client("host-b")
	dead := NewClient("host-a", []string{"127.0.0.2"}, s.port, s.tls(s.pki, "host-b")).paths[0] // nobody listens there
	c.paths = append([]*path{dead}, c.paths...)
	for range 3 {
		if _, err := api.PeerLease.Call(context.Background(), c, api.LeaseRequest{}); err != nil {
			t.Fatal(err)
		}
	}
	if got := c.Paths(); got[0].Up || got[0].Error == "" || !got[1].Up || got[1].LastContactS == nil {
		t.Errorf("Paths() = %+v; want the second one to work", got)
	}
	if c.inOrder()[0] == dead {
		t.Error("the silent address is asked first again")
	}
}
