package monitor

import (
	"bufio"
	"bytes"
	"context"
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/config"
	"bumpless/ha/agent"
	"bumpless/watchdog/deadline"
)

func TestMissedHeartbeatsAreDetected(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	cfg := config.NewLive(config.Site{})
	setCycle := func(ms int) {
		cfg.Set(&config.Snapshot{
			Site: config.Site{Guests: []config.Guest{{Name: "g", HeartbeatMs: ms}, {Name: "other"}}},
		})
	}
	instances := func() []agent.Observed {
		return []agent.Observed{
			{Guest: "g", Epoch: 2, Status: agent.Running},
			{Guest: "other", Epoch: 1, Status: agent.Running},
		}
	}
	h := NewHeartbeats(cfg, instances, func(string, uint64) string { return socket }, func(context.Context) string {
		return "locked -12"
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); h.Run(ctx) }()
	defer func() { cancel(); <-ended }()
	setCycle(400) // the guest is added while Run is running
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
		t.Errorf("answer to the clock query = %q, %v", line, err)
	}
	until(deadline.Late)
	until(deadline.Lost)
	if _, known := h.Of("other"); known {
		t.Error("Of() reports a heartbeat for a guest that has none configured")
	}
	setCycle(60_000)
	if guest, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	if _, err := guest.Write([]byte("\n")); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		r, _ := h.Of("g")
		if r.Ref == "cycle of 1m0s" {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("after a change of heartbeat_ms, Ref = %q; want the new cycle", r.Ref)
		}
	}
	until(deadline.OnTime)
	l.Close()
	guest.Close()
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		if _, known := h.Of("g"); !known {
			return
		}
		if time.Now().After(end) {
			t.Fatal("an instance that has exited still has a heartbeat")
		}
	}
}

func TestHeartbeatFloodIsPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, guest := net.Pipe()
		queries := 0
		h := NewHeartbeats(nil, nil, nil, func(context.Context) string { queries++; return "locked" })
		b := &beats{stream: deadline.Watch(deadline.Expected{Kind: deadline.Heartbeat, MaxTime: time.Second}, 0)}
		h.beats["g"] = b
		done := make(chan struct{})
		go func() { defer close(done); h.read(t.Context(), host, b, time.Second) }()
		const seconds, maxWrites = 10, 6000
		writes, flood := 0, bytes.Repeat([]byte("\n\nclock\n"), 512)
		for end := time.Now().Add(seconds * time.Second); time.Now().Before(end) && writes <= maxWrites; writes++ {
			if _, err := guest.Write(flood); err != nil {
				t.Fatal(err)
			}
		}
		guest.Close()
		<-done
		if writes > maxWrites || queries == 0 || queries > 12*seconds || h.floodedAt("g") == 0 {
			t.Errorf("%d reads and %d clock queries in %d s; flood noticed: %v",
				writes, queries, seconds, h.floodedAt("g") != 0)
		}
	})
}
