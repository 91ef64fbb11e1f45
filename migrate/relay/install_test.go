package relay

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSecondRelayIsRefused(t *testing.T) {
	p := newPair(t, nil)
	p.serve(t, digest)
	for flag, change := range map[string]func(*Options){
		"--listen":        func(o *Options) { o.Listen = p.near.Listen },
		"--intercept":     func(o *Options) { o.Intercept = p.near.Intercept },
		"--status-socket": func(o *Options) { o.Status = p.near.Status },
	} {
		second := p.near
		second.Listen, second.Intercept, second.Status, second.Forward =
			"127.0.0.1:0", freePort(t), filepath.Join(t.TempDir(), "status"), nil
		change(&second)
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		if err := Run(ctx, second, false); err == nil || !strings.Contains(err.Error(), flag) ||
			!strings.Contains(err.Error(), "another relay") {
			t.Errorf("Run() with the first relay's %s = %v; want an error that mentions another relay", flag, err)
		}
		cancel()
		must(t, sendAll(p.dial(t), noise(1, 1000)))
		p.await(t, "an answer", func(Status) bool { return true })
	}
}

func TestEachRelayHasOwnTable(t *testing.T) {
	o := Defaults()
	o.Peer = "10.0.2.2"
	var tables string
	for _, port := range []int{7070, 7073} {
		o.Intercept = port
		text, err := o.Rules()
		must(t, err)
		tables += text
	}
	if got := slices.Compact(installed("table inet filter\n" + tables +
		"table inet bumpless_relay_x\n")); !slices.Equal(got, []int{7070, 7073}) {
		t.Errorf("installed() = %v; want 7070 and 7073", got)
	}
}

// Without the peer, the relay must not fall back to sending the guest's memory unencrypted.
func TestRefusedWithoutPeer(t *testing.T) {
	p := newPair(t, nil)
	p.serve(t, digest)
	p.stopFar()
	p.await(t, "the end of all connections", func(s Status) bool { return s.Connections == 0 && s.ConnectError != "" })
	if !p.resets(t) {
		t.Error("a connection without the peer ended with EOF; want a reset")
	}
	s := p.await(t, "the migration", func(s Status) bool {
		return len(s.Migrations) == 1 && s.Migrations[0].State == Failed
	})
	if m := s.Migrations[0]; m.To != p.target || !strings.Contains(m.Note, "no connection to the peer") {
		t.Errorf("%+v; want the target address, and a note that the peer is not connected", m)
	}
}

func TestCancelIsReported(t *testing.T) {
	p := newPair(t, nil)
	over := make(chan struct{})
	defer close(over)
	p.serve(t, destination(over))
	for i, end := range []func(*source) func(){
		func(s *source) func() { c := p.dial(t); write(t, c, s); return func() { must(t, c.Close()) } },
		func(s *source) func() { c := p.dial(t); write(t, c, s); return func() { reset(c) } },
	} {
		s := newSource(1)
		s.pass(openPart, 1)
		cancel := end(s)
		p.await(t, "a pass", func(s Status) bool { return len(s.Migrations) == i+1 && s.Migrations[i].TakenBytes > 0 })
		cancel()
		m := p.await(t, "its end", func(s Status) bool { return s.Migrations[i].State != Running }).Migrations[i]
		if m.State != Failed || !strings.Contains(m.Note, "cancelled?") {
			t.Errorf("%+v; want state failed, with a note that the hypervisor ended the migration", m)
		}
	}
}
