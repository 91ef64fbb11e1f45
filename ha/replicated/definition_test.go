package replicated

import (
	"bumpless/ha/plan"
	"strings"
	"testing"
)

// defined returns site() with the additional guest hmi.
func defined(t *testing.T) *log {
	return site(t).define(define("hmi", "v1", 1024))
}

func define(name, definition string, memory int) DefineGuest {
	return DefineGuest{
		GuestSpec:   GuestSpec{Name: name, MemoryMiB: memory, BudgetMs: 300},
		Definition:  definition,
		WantRunning: true,
	}
}

func (l *log) define(d DefineGuest) *log {
	l.t.Helper()
	return l.configure(SetConfig{Define: []DefineGuest{d}})
}

func TestInstanceKeepsItsDefinition(t *testing.T) {
	l := defined(t).place("hmi", "a")
	l.define(define("hmi", "v2", 512))
	if g := l.state.Guests["hmi"]; g.Runs() != "v1" || g.Definition != "v2" || l.state.FreeMiB("a", "") != 4096-1024 {
		t.Errorf("a guest that runs: Runs() = %q, Definition = %q, free on its host = %d; want v1, v2, 3072",
			g.Runs(), g.Definition, l.state.FreeMiB("a", ""))
	}
	l.move("hmi", "b")
	l.do(asHost("b"), Command{DestinationReady: &DestinationReady{ID: "hmi-2", Addresses: []string{"x:1"}}})
	l.do(asHost("b"), Command{FinishMove: &FinishMove{ID: "hmi-2", Outcome: plan.Moved}})
	if g := l.state.Guests["hmi"]; g.Runs() != "v1" {
		t.Errorf("after a move Runs() = %q; want v1", g.Runs())
	}
	l.do(asHost("b"), Command{Assign: &Assign{Guest: "hmi", To: "b", Epoch: 2}})
	if g := l.state.Guests["hmi"]; g.Runs() != "v2" || l.state.FreeMiB("b", "") != 4096-512 {
		t.Errorf("after a restart: Runs() = %q, free on its host = %d; want v2, 3584",
			g.Runs(), l.state.FreeMiB("b", ""))
	}
}

func TestHostDevicePreventsMove(t *testing.T) {
	l := defined(t).place("hmi", "a")
	with := define("hmi", "with a card", 1024)
	with.HostDevice = true
	l.define(with)
	move := func() Code {
		epoch := l.state.Guests["hmi"].Epoch
		return Check(l.state, Command{By: operator,
			BeginMove: &BeginMove{ID: MoveID("hmi", epoch+1), Guest: "hmi", To: "b", Epoch: epoch}}).Code
	}
	if got := move(); got != "" {
		t.Errorf("an instance that was started without the device: move = %q; want it allowed", got)
	}
	l.do(asHost("a"), Command{Assign: &Assign{Guest: "hmi", To: "a", Epoch: 1}})
	l.define(define("hmi", "without again", 1024))
	if got := move(); got != HostDevice {
		t.Errorf("an instance that has the device: move = %q; want %q", got, HostDevice)
	}
	l.do(asHost("a"), Command{ReportStopped: &ReportStopped{Host: "a", Guest: "hmi", Epoch: 2}})
	l.do(asHost("c"), Command{Assign: &Assign{Guest: "hmi", To: "b", Epoch: 2}})
	if got := move(); got != AlreadyExists {
		t.Errorf("started on b, without it: move to b = %q; want %q", got, AlreadyExists)
	}
}

func TestEpochsAreNeverReused(t *testing.T) {
	l := defined(t).place("hmi", "a")
	remove := Command{SetConfig: &SetConfig{Base: l.state.Config.Revision, Remove: []string{"hmi"}}}
	if r := l.try(operator, remove); r.Code != MayStillRun {
		t.Errorf("remove a guest that runs = %q; want %q", r.Code, MayStillRun)
	}
	l.do(operator, Command{SetPower: &SetPower{Guest: "hmi", To: PowerOff}})
	if r := l.try(operator, remove); r.Code != MayStillRun {
		t.Errorf("remove a guest that may run = %q; want %q", r.Code, MayStillRun)
	}
	l.do(asHost("a"), Command{ReportStopped: &ReportStopped{Host: "a", Guest: "hmi", Epoch: 1}})
	l.do(operator, remove)
	l.define(define("hmi", "v1", 1024))
	if got := l.do(asHost("a"),
		Command{Assign: &Assign{Guest: "hmi", To: "b", Epoch: l.state.Guests["hmi"].Epoch}}).Epoch; got != 2 {
		t.Errorf("the first epoch of a new guest of that name = %d; want 2", got)
	}
}

func TestInstanceKeepsItsMemory(t *testing.T) {
	l := defined(t).place("hmi", "a")
	for i, mib := range []int{4096, 512} { // the first size is an operator's mistake, which the second corrects
		l.define(define("hmi", strings.Repeat("v", i+3), mib))
	}
	if free := l.state.FreeMiB("a", ""); free != 4096-1024 {
		t.Errorf("free on its host = %d MiB; want 3072", free)
	}
	l.define(define("large", "v1", 3584))
	l.place("large", "b")
	if r := Check(l.state, Command{By: operator,
		BeginMove: &BeginMove{ID: "hmi-2", Guest: "hmi", To: "b", Epoch: 1}}); r.Code != InsufficientResources {
		t.Errorf("an instance of 1024 MiB moves to a host with 512 MiB: %q; want %q", r.Code, InsufficientResources)
	}
}

func TestRestartRefusedIfStartWouldFail(t *testing.T) {
	restart := Command{SetPower: &SetPower{Guest: "hmi", To: PowerRestart}}
	l := defined(t).place("hmi", "a").place("scada", "a")
	l.define(define("hmi", "too large", 4096))
	if r := l.try(operator, restart); r.Code != InsufficientResources {
		t.Errorf("restart a guest whose new definition has no room on its host: %q %s; want %q",
			r.Code, r.Text, InsufficientResources)
	}
	l.define(define("hmi", "fits", 2048))
	l.do(operator, Command{SetMaintenance: &SetMaintenance{Host: "a", On: true}})
	if r := l.try(operator, restart); r.Code != NotInService {
		t.Errorf("restart a guest whose host is drained: %q %s; want %q", r.Code, r.Text, NotInService)
	}
	l.do(operator, Command{SetMaintenance: &SetMaintenance{Host: "a"}})
	l.do(operator, restart)
}

func TestMoveSkipsPendingLocalDisk(t *testing.T) {
	l := defined(t).place("hmi", "a")
	with := define("hmi", "with a local disk", 1024)
	with.LocalDisk = true
	l.define(with)
	l.move("hmi", "b")
	l.do(asHost("b"), Command{DestinationReady: &DestinationReady{ID: "hmi-2", Addresses: []string{"x:1"}}})
	l.do(asHost("b"), Command{FinishMove: &FinishMove{ID: "hmi-2", Outcome: plan.Moved}})
	if got := l.state.Guests["hmi"].DiskHost; got != "a" {
		t.Errorf("DiskHost = %q after an instance without the disk moved to b; want a", got)
	}
	if r := l.try(operator, Command{SetPower: &SetPower{Guest: "hmi", To: PowerRestart}}); r.Code != DiskElsewhere {
		t.Errorf("restart it on b: %q %s; want %q", r.Code, r.Text, DiskElsewhere)
	}
	l.do(operator, Command{SetPower: &SetPower{Guest: "hmi", To: PowerOff}})
	l.do(asHost("b"), Command{ReportStopped: &ReportStopped{Host: "b", Guest: "hmi", Epoch: 2}})
	l.do(operator, Command{SetPower: &SetPower{Guest: "hmi", To: PowerOn}})
	l.place("hmi", "a")
}

func TestADefinitionWithTheSameHardwareNeedsNoRestart(t *testing.T) {
	l := defined(t).place("hmi", "a")
	d := define("hmi", "v1 with streams", 1024)
	d.SameHardwareAs = "v1"
	if g := l.define(d).state.Guests["hmi"]; g.Running != "" || g.Runs() != d.Definition {
		t.Errorf("Running = %q, Runs() = %q; want no pending restart", g.Running, g.Runs())
	}
	d.Definition = "v1 with other streams" // compared with a definition that no longer runs
	if g := l.define(d).state.Guests["hmi"]; g.Runs() != "v1 with streams" {
		t.Errorf("Runs() = %q; want the instance to keep its definition", g.Runs())
	}
}
