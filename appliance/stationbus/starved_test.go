package stationbus

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/testbed"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/watchdog/deadline"
)

// TestMain runs the tests in their own network namespace, where they can create bridges.
func TestMain(m *testing.M) {
	testbed.Enter()
	os.Exit(m.Run())
}

const (
	period  = 20 * time.Millisecond
	tooLate = 30 * time.Millisecond // 1.5 times the period

)

// neighbour publishes GOOSE on the station bus and records when it actually sent each frame.
type neighbour struct {
	mu   sync.Mutex
	sent []time.Time
}

func (n *neighbour) publish(ctx context.Context, conn *ether.Conn) {
	for sq := uint32(0); ctx.Err() == nil; sq++ {
		payload, err := goose.Marshal(goose.Frame{PDU: goose.PDU{
			GocbRef:             ref,
			TimeAllowedToLiveMs: 60,
			StNum:               1,
			SqNum:               sq,
			ConfRev:             1,
		}})
		if err != nil {
			panic(err)
		}
		if conn.Send(ether.Frame{
			Dst:       ether.Addr{1, 0x0c, 0xcd, 1, 0, 2},
			EtherType: goose.EtherType,
			Payload:   payload,
		}) == nil {
			n.mu.Lock()
			n.sent = append(n.sent, time.Now())
			n.mu.Unlock()
		}
		time.Sleep(period)
	}
}

// wasLate reports whether the publisher itself missed its deadline in the last 2 s.
func (n *neighbour) wasLate() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	next := time.Now()
	for i := len(n.sent) - 1; i >= 0 && time.Since(next) < 2*time.Second; i-- {
		if next.Sub(n.sent[i]) > tooLate {
			return true
		}
		next = n.sent[i]
	}
	return len(n.sent) == 0
}

func ip(t *testing.T, commands string) {
	t.Helper()
	for command := range strings.SplitSeq(commands, "\n") {
		if out, err := exec.Command("ip", strings.Fields(command)...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s", command, err, out)
		}
	}
}

// A host with all cores busy may report the streams of a guest's redundant partner as unknown, but it must never report
// streams as late that are on time. `make test-long ONLY=speed` runs this test for a minute.
func TestSpeedStarvedIsNotDead(t *testing.T) {
	ip(t, `link add br0 type bridge stp_state 0 forward_delay 0
		link set br0 up
		link add up0 type veth peer name bus0
		link set up0 master br0 up
		link set bus0 up`)
	conn, err := ether.Open("bus0")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	site := config.Site{Guests: []config.Guest{{
		Name:    "main2",
		Streams: []config.Stream{{GOOSE: ref, MaxTimeMs: int(period.Milliseconds())}},
	}}}
	site.Hosts = []config.Host{{Name: "host-a", BusBridge: "br0"}}
	m, n := NewMonitor(config.NewLive(site), "host-a", slog.New(slog.DiscardHandler)), &neighbour{}
	ctx, cancel := context.WithCancel(context.Background())
	var ended sync.WaitGroup
	ended.Go(func() { m.Run(ctx) })
	ended.Go(func() { n.publish(ctx, conn) })
	defer ended.Wait()
	defer cancel()

	until := func(what string, want deadline.State) {
		t.Helper()
		for end := time.Now().Add(10 * time.Second); m.Guest("main2")[0].State != want; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%s: %+v; want %s", what, m.Guest("main2")[0], want)
			}
		}
	}
	until("before", deadline.OnTime)
	seen, wrong := map[deadline.State]int{}, 0
	relax, err := testbed.BusyCPUs()
	if err != nil {
		t.Fatal(err)
	}
	defer relax()
	for end := time.Now().Add(testbed.StarvedFor(3 * time.Second)); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		r := m.Guest("main2")[0]
		seen[r.State]++
		if (r.State == deadline.Late || r.State == deadline.Lost) && !n.wasLate() {
			wrong++
			t.Errorf("a partner that is on time is %s: %s", r.State, r.Why)
		}
	}
	relax()
	t.Logf("with all cores busy: %v, %d of them wrong", seen, wrong)
	until("afterwards", deadline.OnTime)
	conn.Close()
	until("silent", deadline.Lost)
}
