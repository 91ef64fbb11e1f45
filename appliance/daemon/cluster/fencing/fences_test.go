package fencing

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/watchdog/fence"
)

// fakeFence is a fence device that returns a preset power state and counts power commands.
type fakeFence struct {
	mu       sync.Mutex
	power    fence.Power
	err      error
	commands int
	identity fence.Identity
	closed   chan struct{} // if not nil, receives a value on each Close
}

func (f *fakeFence) setPower(p fence.Power, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.power, f.err = p, err
}

func (f *fakeFence) Identity(context.Context) (fence.Identity, error) { return f.identity, nil }

func (f *fakeFence) Power(context.Context) (fence.Power, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.power, f.err
}

func (f *fakeFence) command() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.commands++
	return nil
}

func (f *fakeFence) SwitchOff(context.Context) error { return f.command() }
func (f *fakeFence) SwitchOn(context.Context) error  { return f.command() }
func (f *fakeFence) Close() {
	if f.closed != nil {
		f.closed <- struct{}{}
	}
}

const patience = 5 * time.Second

func newTestFences(t *testing.T, f *fakeFence) (*Fences, *fenceDevice) {
	log := slog.New(slog.DiscardHandler)
	d := &fenceDevice{
		host:   config.Host{Name: "host-b", Fence: config.Fence{Kind: "ipmi", Address: "10.9.0.2"}},
		device: f,
	}
	d.trust.Settings = d.host.Fence
	return &Fences{
		opened: map[string]*fenceDevice{"host-b": d},
		FencesDeps: FencesDeps{
			Log:    log,
			Self:   "host-a",
			Alarms: alarm.NewRegistry("host-a", log),
			Loop: loop.New(agent.New(agent.Config{
				Self:   "host-a",
				Role:   replicated.Server,
				Timing: agent.DefaultTiming(),
			}, clock.Now())),
			Config: config.NewLive(config.Site{
				StateDir: t.TempDir(),
				Hosts: []config.Host{
					{Name: "host-a", Role: config.Server},
					d.host,
					{Name: "witness", Role: config.Witness},
				},
			}),
			Reachable: func(context.Context, string) bool { return true },
			Identify: func(context.Context, string) (api.MachineIdentity, error) {
				return api.MachineIdentity{UUID: serverUUID}, nil
			},
			Survey: func(context.Context, string) agent.Survey { return nil },
		},
	}, d
}

// postedEvents returns the events posted to the agent since the last call.
func (fs *Fences) postedEvents() (list []agent.Event) {
	fs.Loop.Post(context.Background(), agent.Tick{})
	for {
		e := fs.Loop.Next(context.Background(), nil)
		if _, end := e.(agent.Tick); end || e == nil {
			return list
		}
		list = append(list, e)
	}
}

func TestOnlyVerifiedDeviceProvesHostOff(t *testing.T) {
	f := &fakeFence{power: fence.Off}
	fs, d := newTestFences(t, f)
	ask := func() agent.FenceResult {
		fs.ReadPower(t.Context(), agent.ReadPower{Host: "host-b", AskedAt: 7})
		return fs.postedEvents()[0].(agent.FenceResult)
	}
	if r := ask(); r.Off || r.AskedAt != 7 {
		t.Errorf("a device that never read \"on\" gives %+v; want no proof", r)
	}
	fs.Fence(t.Context(), agent.Fence{Host: "host-b"})
	if f.commands != 0 || len(fs.postedEvents()) != 0 {
		t.Errorf("%d commands to a device that may be another machine's; want none", f.commands)
	}
	fs.verify(t.Context(), d, fence.On)
	if r := ask(); !r.Off || !strings.Contains(r.Detail, "10.9.0.2") {
		t.Errorf("a verified device gives %+v; want a proof that names it", r)
	}
	f.setPower(fence.Unknown, errors.New("no answer"))
	if r := ask(); r.Off {
		t.Errorf("a device that does not answer gives %+v; want no proof", r)
	}
	fs.ReadPower(t.Context(), agent.ReadPower{Host: "host-c"}) // host-c has no fence device
}

func TestBrokenFenceRaisesAlarm(t *testing.T) {
	f := &fakeFence{power: fence.Unknown, err: errors.New("no answer")}
	fs, d := newTestFences(t, f)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	try := func() {
		go func() { defer close(done); fs.poll(ctx, d) }()
	}
	try()
	for end := time.Now().Add(patience); len(fs.Alarms.List()) == 0 &&
		time.Now().Before(end); time.Sleep(time.Millisecond) {
	}
	cancel()
	<-done
	if list := fs.Alarms.List(); len(list) != 1 || list[0].ID != api.AlarmFenceUnusable {
		t.Errorf("alarms: %v; want the device that does not answer", list)
	}
	f.setPower(fence.On, nil)
	ctx, cancel = context.WithCancel(t.Context())
	done = make(chan struct{})
	try()
	for end := time.Now().Add(patience); len(fs.Alarms.List()) > 0 &&
		time.Now().Before(end); time.Sleep(time.Millisecond) {
	}
	cancel()
	<-done
	if list := fs.Alarms.List(); len(list) != 0 {
		t.Errorf("alarms: %v; want none once it reads \"on\"", list)
	}
}

// The daemon that switched a host off may end before it switches the host on again.
func TestNextDaemonSwitchesFencedHostOn(t *testing.T) {
	f := &fakeFence{power: fence.On}
	fs, _ := newTestFences(t, f)
	fs.Config.Current().StateDir = t.TempDir()
	if fs.restore(t.Context()); len(fs.postedEvents()) != 0 {
		t.Error("restore() posted an event although no host was switched off")
	}
	if err := os.WriteFile(fs.fencedFile("host-b"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	fs.restore(t.Context())
	if r, ok := fs.postedEvents()[0].(agent.FenceResult); !ok || !r.Restore || r.Off || r.Host != "host-b" {
		t.Errorf("the next daemon posts %+v; want host-b to be restored, and nothing proved", r)
	}
	fs.SwitchOn(t.Context(), agent.SwitchOn{Host: "host-b"})
	if fs.restore(t.Context()); len(fs.postedEvents()) != 1 {
		t.Errorf("want exactly one event, which reports that host-b is on")
	}
}

func TestListIncludesHostsWithoutDevice(t *testing.T) {
	fs, d := newTestFences(t, &fakeFence{power: fence.On})
	fs.verify(t.Context(), d, fence.On)
	list := fs.List(t.Context())
	if len(list) != 2 || list[0].Host != "host-a" || list[0].Usable || list[0].Reason == "" || !list[1].Usable ||
		list[1].Power != "on" {
		t.Errorf("List() = %+v; want host-a without a device, and host-b's", list)
	}
}

// This host was the Raft leader in term 2, was replaced without noticing, and is the leader again in term 4. The leader
// of term 3 may have allowed the target host to run guests again, so a decision from term 2 to switch that host off is
// no longer safe.
func TestFenceFromEarlierTermIsCancelled(t *testing.T) {
	fences, d := newTestFences(t, &fakeFence{})
	fences.Confirm = func(context.Context) (uint64, error) { return 9, nil }
	fences.Term = func() uint64 { return 4 }
	if err := fences.mayStillFence(t.Context(), agent.Fence{Host: "host-b", Term: 2}, d); err == nil ||
		!strings.Contains(err.Error(), "term 2") {
		t.Errorf("mayStillFence = %v; want it refused for its term", err)
	}
}

// Many BMCs allow only four sessions. If five hosts kept one open each, they would lock one another out.
func TestOnlyLeaderKeepsSessionInLargeSite(t *testing.T) {
	for _, c := range []struct {
		hosts int
		term  uint64
		keeps bool
	}{{3, 0, true}, {5, 0, false}, {5, 7, true}} {
		f := &fakeFence{power: fence.On, closed: make(chan struct{}, 2)}
		fs, d := newTestFences(t, f)
		fs.Config.Current().Hosts = make([]config.Host, c.hosts)
		fs.Term = func() uint64 { return c.term }
		read := make(chan struct{})
		fs.Identify = func(context.Context, string) (api.MachineIdentity, error) {
			close(read)
			return api.MachineIdentity{}, nil
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); fs.poll(ctx, d) }()
		<-read
		cancel()
		<-done // try closes the device once more when it returns
		if keeps := len(f.closed) == 1; keeps != c.keeps {
			t.Errorf("%d hosts, term %d: the session is kept: %v; want %v", c.hosts, c.term, keeps, c.keeps)
		}
	}
}

func TestFenceDevicesFollowTheConfiguration(t *testing.T) {
	fs, d := newTestFences(t, &fakeFence{power: fence.On})
	fs.verify(t.Context(), d, fence.On)
	configure := func(hosts ...config.Host) { fs.Config.Set(&config.Snapshot{Site: config.Site{Hosts: hosts}}) }
	configure(d.host, config.Host{Name: "host-c", WakeMAC: "02:00:00:00:00:03"})
	if got := fs.devices()["host-b"]; got != d || !fs.Wakes()["host-c"] {
		t.Errorf("after host-c was added: device of host-b kept = %v, Wakes() = %v; want it kept, and host-c", got == d,
			fs.Wakes())
	}
	configure(config.Host{Name: "host-b", Fence: config.Fence{Kind: fence.KindExec, Program: "/bin/true"}})
	if got := fs.devices()["host-b"]; got == nil || got.verified() {
		t.Errorf("a reconfigured device = %+v; want one that proves nothing yet", got)
	}
	if err := fs.mayStillFence(t.Context(), agent.Fence{Host: "host-b"}, d); err == nil {
		t.Error("mayStillFence() with the replaced device = nil; want an error")
	}
	configure(config.Host{Name: "host-b"})
	if fs.Any() || fs.Wakes()["host-b"] {
		t.Errorf("after the device was removed: Any(), Wakes() = %v, %v; want neither", fs.Any(), fs.Wakes())
	}
}
