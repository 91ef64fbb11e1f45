package replicated

import (
	"strings"
	"testing"
)

// defined is site() with the guest hmi, whose definition is in the log.
func defined(t *testing.T) *log {
	l := site(t).atLevel(MaxLevel)
	l.do(operator, Command{DefineGuest: define("hmi", "v1", 1024, 0)})
	return l
}

func define(name, definition string, memory int, was uint64) *DefineGuest {
	return &DefineGuest{GuestSpec: GuestSpec{Name: name, Spec: name, MemoryMiB: memory, BudgetMs: 300}, Definition: definition, WantRunning: true, PrevIndex: was}
}

func TestACopyKeepsTheDefinitionThatItWasStartedWith(t *testing.T) {
	l := defined(t).place("hmi", "a")
	l.do(operator, Command{DefineGuest: define("hmi", "v2", 512, l.state.Guests["hmi"].Defined)})
	if g := l.state.Guests["hmi"]; g.Runs() != "v1" || g.Definition != "v2" || l.state.FreeMiB("a", "") != 4096-1024 {
		t.Errorf("a guest that runs: Runs() = %q, Definition = %q, free on its host = %d; want v1, v2, 3072", g.Runs(), g.Definition, l.state.FreeMiB("a", ""))
	}
	l.move("hmi", "b")
	l.do(hostOrder("b"), Command{DestinationReady: &DestinationReady{ID: "hmi-2", Addresses: []string{"x:1"}}})
	l.do(hostOrder("b"), Command{FinishMove: &FinishMove{ID: "hmi-2", Outcome: Moved}})
	if g := l.state.Guests["hmi"]; g.Runs() != "v1" {
		t.Errorf("after a move Runs() = %q; want v1", g.Runs())
	}
	l.do(hostOrder("b"), Command{Assign: &Assign{Guest: "hmi", To: "b", Epoch: 2}})
	if g := l.state.Guests["hmi"]; g.Runs() != "v2" || l.state.FreeMiB("b", "") != 4096-512 {
		t.Errorf("started anew: Runs() = %q, free on its host = %d; want v2, 3584", g.Runs(), l.state.FreeMiB("b", ""))
	}
}

func TestAGuestWithADeviceOfItsHostIsRestartedElsewhereAndNeverMoved(t *testing.T) {
	l := defined(t).place("hmi", "a")
	with := define("hmi", "with a card", 1024, l.state.Guests["hmi"].Defined)
	with.HostDevice = true
	l.do(operator, Command{DefineGuest: with})
	move := func() Code {
		epoch := l.state.Guests["hmi"].Epoch
		return Check(l.state, Command{By: operator, BeginMove: &BeginMove{ID: MoveID("hmi", epoch+1), Guest: "hmi", To: "b", Epoch: epoch}}).Code
	}
	if got := move(); got != "" {
		t.Errorf("a copy that was started without the device: move = %q; want it allowed", got)
	}
	l.do(hostOrder("a"), Command{Assign: &Assign{Guest: "hmi", To: "a", Epoch: 1}})
	l.do(operator, Command{DefineGuest: define("hmi", "without again", 1024, l.state.Guests["hmi"].Defined)})
	if got := move(); got != HostDevice {
		t.Errorf("a copy that has the device: move = %q; want %q", got, HostDevice)
	}
	l.do(hostOrder("a"), Command{ReportStopped: &ReportStopped{Host: "a", Guest: "hmi", Epoch: 2}})
	l.do(hostOrder("c"), Command{Assign: &Assign{Guest: "hmi", To: "b", Epoch: 2}})
	if got := move(); got != AlreadyExists {
		t.Errorf("started on b, without it: move to b = %q; want %q", got, AlreadyExists)
	}
}

func TestAGuestOfTheSiteFileIsTakenOver(t *testing.T) {
	l := defined(t).place("scada", "a")
	c := define("scada", "new", 1024, 0)
	c.Former = "as in the site file"
	l.do(operator, Command{DefineGuest: c})
	l.do(hostOrder("a"), Command{RegisterGuest: &RegisterGuest{GuestSpec: GuestSpec{Name: "scada", Spec: "scada", MemoryMiB: 64, BudgetMs: 1}}})
	if g := l.state.Guests["scada"]; g.Runs() != "as in the site file" || g.Definition != "new" || g.MemoryMiB != 1024 {
		t.Errorf("Runs() = %q, Definition = %q, MemoryMiB = %d; want the site file's, the new one, 1024", g.Runs(), g.Definition, g.MemoryMiB)
	}
}

func TestWhatIsWrongWithADefinitionIsRefused(t *testing.T) {
	l := defined(t)
	was := l.state.Guests["hmi"].Defined
	for _, c := range []struct {
		command *DefineGuest
		code    Code
	}{
		{define("hmi", "other", 1024, 0), AlreadyExists},
		{define("hmi", "other", 1024, was+1), Stale},
		{define("gone", "other", 1024, was), Stale},
		{define("big", strings.Repeat("x", MaxDefinition+1), 1024, 0), Malformed},
		{define("none", "", 1024, 0), Malformed},
		{define("hmi", "v1", 1024, 0), ""}, // the same once more
	} {
		if r := l.try(operator, Command{DefineGuest: c.command}); r.Code != c.code {
			t.Errorf("define %s, was %d = %q %s; want %q", c.command.Name, c.command.PrevIndex, r.Code, r.Text, c.code)
		}
	}
}

func TestOnlyTheGuestsHostSaysWhichVariablesItHas(t *testing.T) {
	l := defined(t).place("hmi", "a")
	keep := func(host string, copy uint64, size int) Command {
		return Command{KeepVariables: &KeepVariables{Host: host, Guest: "hmi", Instance: copy, Variables: make([]byte, size)}}
	}
	for _, c := range []struct {
		by      string
		command Command
		code    Code
	}{
		{"b", keep("a", 1, 9), NotAllowed}, {"b", keep("b", 1, 9), Stale}, {"a", keep("a", 2, 9), Stale},
		{"a", keep("a", 1, 0), Malformed}, {"a", keep("a", 1, MaxVariables+1), Malformed}, {"a", keep("a", 1, 9), ""},
	} {
		if r := l.try(hostOrder(c.by), c.command); r.Code != c.code {
			t.Errorf("%s says the variables of copy %d on %s: %q; want %q", c.by, c.command.KeepVariables.Instance, c.command.KeepVariables.Host, r.Code, c.code)
		}
	}
	if g := l.state.Guests["hmi"]; len(g.Variables) != 9 || g.VariablesOf != "a" {
		t.Errorf("the log has %d bytes of %q; want 9 of a", len(g.Variables), g.VariablesOf)
	}
}

func TestARemovedGuestsEpochsAreNeverGivenOutAgain(t *testing.T) {
	l := defined(t).place("hmi", "a")
	remove := Command{RemoveGuest: &RemoveGuest{Guest: "hmi"}}
	if r := l.try(operator, remove); r.Code != MayStillRun {
		t.Errorf("remove a guest that runs = %q; want %q", r.Code, MayStillRun)
	}
	l.do(operator, Command{SetPower: &SetPower{Guest: "hmi", To: PowerOff}})
	if r := l.try(operator, remove); r.Code != MayStillRun {
		t.Errorf("remove a guest that may run = %q; want %q", r.Code, MayStillRun)
	}
	l.do(hostOrder("a"), Command{ReportStopped: &ReportStopped{Host: "a", Guest: "hmi", Epoch: 1}})
	l.do(operator, remove)
	l.do(operator, Command{DefineGuest: define("hmi", "v1", 1024, 0)})
	if got := l.do(hostOrder("a"), Command{Assign: &Assign{Guest: "hmi", To: "b", Epoch: l.state.Guests["hmi"].Epoch}}).Epoch; got != 2 {
		t.Errorf("the first epoch of a new guest of that name = %d; want 2", got)
	}
}

func TestACopyTakesTheMemoryThatItWasStartedWith(t *testing.T) {
	l := defined(t).place("hmi", "a")
	for i, mib := range []int{4096, 512} { // the first was a slip
		l.do(operator, Command{DefineGuest: define("hmi", strings.Repeat("v", i+3), mib, l.state.Guests["hmi"].Defined)})
	}
	if free := l.state.FreeMiB("a", ""); free != 4096-1024 {
		t.Errorf("free on its host = %d MiB; want 3072", free)
	}
	l.do(operator, Command{DefineGuest: define("large", "v1", 3584, 0)})
	l.place("large", "b")
	if r := Check(l.state, Command{By: operator, BeginMove: &BeginMove{ID: "hmi-2", Guest: "hmi", To: "b", Epoch: 1}}); r.Code != InsufficientResources {
		t.Errorf("a copy of 1024 MiB moves to a host with 512 MiB: %q; want %q", r.Code, InsufficientResources)
	}
}

func TestAGuestIsNotRestartedWhereItCouldNotStartAgain(t *testing.T) {
	restart := Command{SetPower: &SetPower{Guest: "hmi", To: PowerRestart}}
	l := defined(t).place("hmi", "a").place("scada", "a")
	l.do(operator, Command{DefineGuest: define("hmi", "too large", 4096, l.state.Guests["hmi"].Defined)})
	if r := l.try(operator, restart); r.Code != InsufficientResources {
		t.Errorf("restart a guest whose new definition has no room on its host: %q %s; want %q", r.Code, r.Text, InsufficientResources)
	}
	l.do(operator, Command{DefineGuest: define("hmi", "fits", 2048, l.state.Guests["hmi"].Defined)})
	l.do(operator, Command{SetMaintenance: &SetMaintenance{Host: "a", On: true}})
	if r := l.try(operator, restart); r.Code != NotInService {
		t.Errorf("restart a guest whose host is drained: %q %s; want %q", r.Code, r.Text, NotInService)
	}
	l.do(operator, Command{SetMaintenance: &SetMaintenance{Host: "a"}})
	l.do(operator, restart)
}

func TestALocalDiskThatACopyDoesNotHaveStaysWhereItIs(t *testing.T) {
	l := defined(t).place("hmi", "a")
	with := define("hmi", "with a local disk", 1024, l.state.Guests["hmi"].Defined)
	with.LocalDisk = true
	l.do(operator, Command{DefineGuest: with})
	l.move("hmi", "b")
	l.do(hostOrder("b"), Command{DestinationReady: &DestinationReady{ID: "hmi-2", Addresses: []string{"x:1"}}})
	l.do(hostOrder("b"), Command{FinishMove: &FinishMove{ID: "hmi-2", Outcome: Moved}})
	if got := l.state.Guests["hmi"].DiskHost; got != "a" {
		t.Errorf("a copy without the disk moved to b, and the disk is taken for being on %q; want a", got)
	}
	if r := l.try(operator, Command{SetPower: &SetPower{Guest: "hmi", To: PowerRestart}}); r.Code != DiskElsewhere {
		t.Errorf("restart it on b: %q %s; want %q", r.Code, r.Text, DiskElsewhere)
	}
	l.do(operator, Command{SetPower: &SetPower{Guest: "hmi", To: PowerOff}})
	l.do(hostOrder("b"), Command{ReportStopped: &ReportStopped{Host: "b", Guest: "hmi", Epoch: 2}})
	l.do(operator, Command{SetPower: &SetPower{Guest: "hmi", To: PowerOn}})
	l.place("hmi", "a")
}
