package bridge

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/nftables"

	"bumpless/iec61850/ether"
)

// reports records the most recent list of problems.
type reports struct {
	mu   sync.Mutex
	last []Problem
	n    int
}

func (r *reports) report(list []Problem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last, r.n = list, r.n+1
}

// until waits until the latest report has a problem that contains text. If text is "", it waits for an empty report.
func (r *reports) until(t *testing.T, text string, limit time.Duration) {
	t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(5 * time.Millisecond) {
		r.mu.Lock()
		n, last := r.n, r.last
		r.mu.Unlock()
		is := slices.ContainsFunc(last, func(p Problem) bool { return strings.Contains(p.String(), text) })
		if n > 0 && (text == "" && len(last) == 0 || text != "" && is) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("after %v, the problems are %v; want %q", limit, last, text)
		}
	}
}

// newGuest simulates a guest on the bridge port g0 that sends GOOSE until the test ends.
func newGuest(t *testing.T) Guest {
	t.Helper()
	ip(t, `link add g0 type veth peer name guest0
		link set g0 master br0 up
		link set guest0 up`)
	t.Cleanup(func() { ip(t, "link del g0") })
	conn, err := ether.Open("guest0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(context.Background())
	var ended sync.WaitGroup
	ended.Go(func() {
		for ctx.Err() == nil {
			// sending fails while the port is down
			_ = conn.Send(ether.Frame{
				Dst:       ether.Addr{1, 0x0c, 0xcd, 1, 0, 1},
				EtherType: 0x88b8,
				Payload:   make([]byte, 46),
			})
			time.Sleep(10 * time.Millisecond)
		}
	})
	t.Cleanup(func() { end(); ended.Wait(); conn.Close() })
	return Guest{Name: "prot1", Tap: "g0", Address: conn.Address(), Running: true}
}

// run runs f in a goroutine until the test ends.
func run(t *testing.T, f func(context.Context)) {
	ctx, end := context.WithCancel(context.Background())
	var ended sync.WaitGroup
	ended.Go(func() { f(ctx) })
	t.Cleanup(func() { end(); ended.Wait() })
}

func TestGuestRejoinsRecreatedBridge(t *testing.T) {
	newBridge(t)
	guest, reported := newGuest(t), &reports{}
	k := Keeper{
		Bridge: "br0",
		Guests: func() []Guest { return []Guest{guest} },
		Report: reported.report,
		Log:    slog.New(slog.DiscardHandler),
	}
	k.interval = time.Hour // only the kernel's events can wake the Keeper
	run(t, k.Run)
	reported.until(t, "", 5*time.Second)
	ip(t, "link del br0")
	reported.until(t, "bridge br0 does not exist", 10*time.Second)
	ip(t, `link add br0 type bridge stp_state 0 forward_delay 0 group_fwd_mask 0x4000
		link set up0 master br0
		link set br0 up`)
	back := time.Now()
	for !inspect(t, "br0").hasPort("g0") {
		if time.Since(back) > 10*time.Second {
			t.Fatal("the guest is not on the bridge after 10 s")
		}
		time.Sleep(time.Millisecond)
	}
	t.Logf("joined %v after the bridge was there", time.Since(back))
	reported.until(t, "", 5*time.Second)
}

func TestCutOffGuestIsReported(t *testing.T) {
	newBridge(t)
	guest, reported := newGuest(t), &reports{}
	h := ReachabilityMonitor{
		Bridge: "br0",
		Guests: func() []Guest { return []Guest{guest} },
		Log:    slog.New(slog.DiscardHandler),
	}
	h.Report = func(byGuest map[string]Problem) { reported.report(slices.Collect(maps.Values(byGuest))) }
	run(t, h.Run)
	reported.until(t, "", 10*time.Second)
	t.Run("firewall", func(t *testing.T) {
		addFirewall(t, nftables.TableFamilyBridge, nftables.ChainPolicyDrop, nil, nil)
		reported.until(t, "guest prot1 runs, but its frames do not reach the station bus", 10*time.Second)
	})
	reported.until(t, "", 10*time.Second)
	ip(t, "link set up0 down")
	reported.until(t, "guest prot1 runs, but its frames do not reach the station bus", 10*time.Second)
}
