package guestagent

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
)

// fakeGuest is a guest with a fake guest agent. It also implements Hypervisor.
type fakeGuest struct {
	socket string
	slow   time.Duration // duration of a freeze

	mu     sync.Mutex
	frozen bool
	asked  []string
	clock  time.Duration // offset of the guest's clock from the host's
}

func (g *fakeGuest) Spec(string) (vm.Spec, bool) {
	return vm.Spec{Guest: config.Guest{Agent: true}}, true
}
func (g *fakeGuest) AgentSocket(string, uint64) string { return g.socket }
func (g *fakeGuest) Find() ([]vm.Instance, error) {
	return []vm.Instance{{Guest: "scada", Epoch: 2, Arrived: true}}, nil
}

func newFakeGuest(t *testing.T) *fakeGuest {
	t.Helper()
	g := &fakeGuest{socket: filepath.Join(t.TempDir(), "a")}
	l, err := net.Listen("unix", g.socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			g.serve(c) // one connection at a time, like QEMU
		}
	}()
	return g
}

func (g *fakeGuest) serve(c net.Conn) {
	defer c.Close()
	for lines := bufio.NewScanner(c); lines.Scan(); {
		var q struct {
			Execute   string           `json:"execute"`
			Arguments map[string]int64 `json:"arguments"`
		}
		if json.Unmarshal([]byte(strings.TrimPrefix(lines.Text(), "\xff")), &q) != nil {
			return
		}
		if q.Execute == "guest-fsfreeze-freeze" {
			time.Sleep(g.slow)
		}
		fmt.Fprint(c, g.answer(q.Execute, q.Arguments))
	}
}

func (g *fakeGuest) answer(command string, arguments map[string]int64) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.asked = append(g.asked, command)
	switch command {
	case "guest-sync-delimited":
		return fmt.Sprintf("\xff{\"return\": %d}\n", arguments["id"])
	case "guest-fsfreeze-freeze":
		g.frozen = true
		return "{\"return\": 2}\n"
	case "guest-fsfreeze-thaw":
		g.frozen = false
		return "{\"return\": 2}\n"
	case "guest-fsfreeze-status":
		return fmt.Sprintf("{\"return\": %q}\n", map[bool]string{true: "frozen", false: "thawed"}[g.frozen])
	case "guest-get-time":
		return fmt.Sprintf("{\"return\": %d}\n", time.Now().Add(g.clock).UnixNano())
	case "guest-set-time":
		g.clock = time.Duration(arguments["time"] - time.Now().UnixNano())
	}
	return "{\"return\": {}}\n"
}

func (g *fakeGuest) isFrozen() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.frozen
}

func newTestService(t *testing.T, h Hypervisor) *Service {
	return &Service{
		Deps: Deps{
			Log:          slog.New(slog.DiscardHandler),
			Hypervisor:   h,
			ClockIsRight: func() bool { return true },
			Instances: func() []agent.Observed {
				return []agent.Observed{{Guest: "scada", Epoch: 2, Status: agent.Running}}
			},
		},
	}
}

func TestFileSystemsAreFrozenOnlyDuringBackup(t *testing.T) {
	for _, c := range []struct {
		what        string
		slow, takes time.Duration
		fails       error
		why         string // empty if the file systems stay frozen throughout
	}{
		{what: "a backup"},
		{what: "a backup that fails", fails: errors.New("no space")},
		{what: "a backup that takes long", takes: 300 * time.Millisecond, why: "longer than the guest's budget"},
		{
			what: "a guest that is slow to flush its writes",
			slow: 300 * time.Millisecond,
			why:  "no guest agent answers in time",
		},
	} {
		g := newFakeGuest(t)
		g.slow = c.slow
		during, atLimit := false, false
		_, why, err := newTestService(t, g).WithFrozenFS(context.Background(), "scada", 2, 100*time.Millisecond,
			func() error {
				during = g.isFrozen()
				time.Sleep(c.takes)
				atLimit = g.isFrozen()
				return c.fails
			})
		if !errors.Is(err, c.fails) || (why == nil) != (c.why == "") ||
			why != nil && !strings.Contains(why.Error(), c.why) {
			t.Errorf("%s: WithFrozenFS() = %v, %v; want %q, %v", c.what, why, err, c.why, c.fails)
		}
		if g.isFrozen() || c.slow == 0 && !during || c.takes > 0 && atLimit {
			t.Errorf("%s: frozen at the start %v, after the limit %v, afterwards %v; want only the first", c.what,
				during, atLimit, g.isFrozen())
		}
	}
}

func TestBackupIsTakenWithoutAgent(t *testing.T) {
	done := false
	_, why, err := newTestService(t, &fakeGuest{socket: "/none"}).WithFrozenFS(context.Background(), "scada", 2,
		time.Second, func() error { done = true; return nil })
	if !done || why == nil || err != nil {
		t.Errorf("WithFrozenFS() = %v, %v, done %v; want it done, and a reason why the guest was not frozen", why, err,
			done)
	}
}

func TestMovedGuestIsThawedAndClockSet(t *testing.T) {
	g := newFakeGuest(t)
	g.frozen, g.clock = true, -45*time.Millisecond
	s := newTestService(t, g)
	s.checkAgent(t.Context(), "scada", 2)
	if g.isFrozen() || g.clock.Abs() > minClockError {
		t.Errorf("after its arrival the guest is frozen: %v, its clock off by %v", g.isFrozen(), g.clock)
	}
	g.clock, s.ClockIsRight = -time.Second, func() bool { return false }
	if s.checkAgent(t.Context(), "scada", 2); g.clock != -time.Second {
		t.Error("a host whose own clock is not synchronised has set the guest's")
	}
}
