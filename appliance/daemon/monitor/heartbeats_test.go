package monitor

import (
	"bufio"
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"

	"bumpless/ha/agent"
	"bumpless/watchdog/deadline"
)

func TestAGuestThatMissesItsCyclesIsNoticed(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	const cycle = 400 * time.Millisecond
	h := &Heartbeats{Copies: func() []agent.Observed {
		return []agent.Observed{{Guest: "g", Epoch: 2, Status: agent.Running}, {Guest: "other", Epoch: 1, Status: agent.Running}}
	},
		Socket: func(string, uint64) string { return socket }, Cycles: map[string]time.Duration{"g": cycle},
		Clock: func(context.Context) string { return "locked -12" }}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); h.Run(ctx) }()
	defer func() { cancel(); <-ended }()
	guest, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	until := func(want deadline.State) {
		t.Helper()
		for end := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) {
			r, known := h.Of("g")
			if known && r.State == want {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("the heartbeat is %+v, %v; want %s", r, known, want)
			}
		}
	}
	if _, err := guest.Write([]byte("\n")); err != nil {
		t.Fatal(err)
	}
	until(deadline.OnTime)
	if _, err := guest.Write([]byte("\nclock\n")); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(guest).ReadString('\n'); err != nil || line != "clock locked -12\n" {
		t.Errorf("a guest that asks for the clock is told %q, %v", line, err)
	}
	until(deadline.Late)
	until(deadline.Lost)
	if _, known := h.Of("other"); known {
		t.Error("a guest without a heartbeat has one")
	}
	guest.Close()
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		if _, known := h.Of("g"); !known {
			return
		}
		if time.Now().After(end) {
			t.Fatal("a copy that has ended still has a heartbeat")
		}
	}
}
