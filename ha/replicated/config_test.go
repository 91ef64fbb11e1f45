package replicated

import (
	"bumpless/ha/plan"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
)

var testTiming = Timing{
	LeaseMs:           3000,
	LeaderLeaseMs:     1000,
	ClockDriftPPM:     500,
	WatchdogTimeoutMs: 4000,
	ResetTimeMs:       2000,
	PetIntervalMs:     500,
	ElectionMs:        500,
}

func server(name string) HostSpec { return HostSpec{Name: name, Role: Server, MemoryMiB: 4096} }

func guest(name, definition string) DefineGuest {
	return DefineGuest{
		GuestSpec:   GuestSpec{Name: name, MemoryMiB: 1024, BudgetMs: 300},
		Definition:  definition,
		WantRunning: true,
	}
}

// settings returns a change to the given settings and hosts.
func settings(text string, hosts ...HostSpec) SetConfig {
	return SetConfig{Settings: text, Timing: testTiming, Hosts: hosts}
}

// configured returns revision 1 of a site with the servers a and b. The guest hmi runs on a; the guest spare is off.
func configured(t *testing.T) *log {
	l := &log{t: t, state: NewState()}
	c := settings("s1", server("a"), server("b"))
	c.Define = []DefineGuest{guest("hmi", "h1"), guest("spare", "p1")}
	c.Define[1].WantRunning = false
	return l.configure(c).place("hmi", "a")
}

// configure applies c to the current revision.
func (l *log) configure(c SetConfig) *log {
	l.t.Helper()
	c.Base = l.state.Config.Revision
	l.do(operator, Command{SetConfig: &c})
	return l
}

func TestARefusedConfigurationChangesNothing(t *testing.T) {
	witness, xen := HostSpec{Name: "a", Role: Witness}, server("a")
	xen.Hypervisor = "xen"
	with := func(c SetConfig, remove []string, define ...DefineGuest) SetConfig {
		c.Remove, c.Define = remove, define
		return c
	}
	valid := settings("s2", server("a"), server("b"))
	for _, tt := range []struct {
		name   string
		base   uint64
		change SetConfig
		code   Code
		text   string
	}{
		{"an older base", 0, valid, Stale, "revision 1 is in force"},
		{"a newer base", 2, valid, Stale, "revision 1 is in force"},
		{"a first revision without settings", 0, SetConfig{}, Malformed, "no settings"},
		{"a dropped member", 1, settings("s2", server("a")), NotAllowed, "`bumpless host remove b`"},
		{"another role under a guest", 1, settings("s2", witness, server("b")), MayStillRun, "`bumpless host drain a`"},
		{"another hypervisor under a guest", 1, settings("s2", xen, server("b")), MayStillRun,
			"`bumpless host drain a`"},
		{"a new host without a role", 1, settings("s2", server("a"), server("b"), HostSpec{Name: "c"}), Malformed,
			"a server or a witness"},
		{"no timing", 1, SetConfig{Settings: "s2", Hosts: valid.Hosts}, Malformed, "timing.lease_ms is 0"},
		{"no hosts", 1, settings("s2"), Malformed, "0 hosts"},
		{"a host twice", 1, settings("s2", server("a"), server("b"), server("a")), Malformed, "host a is listed twice"},
		{"long settings", 1, settings(strings.Repeat("x", MaxSettings+1), server("a"), server("b")), Malformed,
			"262145 bytes"},
		{"a long comment", 1, SetConfig{Comment: strings.Repeat("x", MaxText+1)}, Malformed, "the comment"},
		{"a running guest removed", 1, with(valid, []string{"spare", "hmi"}), MayStillRun, "`bumpless guest stop hmi`"},
		{"an unknown guest removed", 1, with(valid, []string{"x"}), NotFound, `"x"`},
		{"a guest removed and defined", 1, with(valid, []string{"spare"}, guest("spare", "p2")), Malformed,
			"guest spare is listed twice"},
		{"an empty definition", 1, with(valid, nil, guest("new", "n1"), guest("hmi", "")), Malformed, "0 bytes"},
		{"a long definition", 1, with(valid, nil, guest("new", strings.Repeat("x", MaxDefinition+1))), Malformed,
			"16385 bytes"},
		{"a name with a space", 1, with(valid, nil, guest("n w", "n1")), Malformed, "without spaces"},
	} {
		l := configured(t)
		want := l.state.Clone()
		want.Index++
		tt.change.Base = tt.base
		if r := l.try(operator, Command{SetConfig: &tt.change}); r.Code != tt.code ||
			!strings.Contains(r.Text, tt.text) {
			t.Errorf("%s: Apply() = %q %q; want %q with %q", tt.name, r.Code, r.Text, tt.code, tt.text)
		}
		if !reflect.DeepEqual(l.state, want) {
			t.Errorf("%s: the state changed", tt.name)
		}
	}
}

func TestTheSameConfigurationChangesNothing(t *testing.T) {
	l := configured(t)
	want := l.state.Clone()
	want.Index++
	c := settings("s1", server("a"), server("b"))
	c.Define, c.Comment = []DefineGuest{guest("hmi", "h1"), guest("spare", "p1")}, "again"
	if l.configure(c); !reflect.DeepEqual(l.state, want) {
		t.Errorf("state = %+v; want %+v", l.state, want)
	}
}

func TestOnlyTheFirstRevisionMakesMembers(t *testing.T) {
	l := configured(t)
	larger := server("a")
	larger.MemoryMiB = 8192
	l.configure(settings("s2", larger, HostSpec{Name: "b", Role: Witness}, server("c")))
	hosts := l.state.Hosts
	if len(hosts) != 2 || hosts["a"].MemoryMiB != 8192 || hosts["b"].Role != Witness {
		t.Errorf("Hosts = %+v; want a with 8192 MiB and the witness b", hosts)
	}
	l.do(operator, Command{AddHost: &AddHost{HostSpec: server("c")}})
	l.do(operator, Command{RemoveHost: &RemoveHost{Host: "b"}})
	l.configure(settings("s3", server("a"), server("b"), server("c")))
	l.configure(settings("s4", server("a"), server("c")))
	if b, c := l.state.Hosts["b"].Service, l.state.Hosts["c"].Service; b != plan.Removed || c != plan.InService {
		t.Errorf("b is %s and c is %s; want removed and in service", b, c)
	}
}

func TestOnlyAnotherDefinitionNeedsARestart(t *testing.T) {
	l := configured(t)
	isolated := guest("hmi", "h1")
	isolated.Failover = plan.Fenced
	for _, tt := range []struct {
		define  DefineGuest
		running string
	}{{isolated, ""}, {guest("hmi", "h2"), "h1"}, {guest("hmi", "h3"), "h1"}, {guest("hmi", "h1"), ""}} {
		before := l.state.Config.Revision
		g := l.configure(SetConfig{Define: []DefineGuest{tt.define}}).state.Guests["hmi"]
		if g.Running != tt.running || g.GuestSpec != tt.define.GuestSpec || l.state.Config.Revision != before+1 {
			t.Errorf("after %+v: Running = %q, spec %+v, revision %d; want %q, the new spec, %d",
				tt.define, g.Running, g.GuestSpec, l.state.Config.Revision, tt.running, before+1)
		}
	}
}

func TestConfigAtReturnsEveryRevision(t *testing.T) {
	l := configured(t)
	l.configure(SetConfig{
		Define:  []DefineGuest{guest("new", "n1"), guest("hmi", "h2")},
		Remove:  []string{"spare"},
		Comment: "bay 2",
	})
	l.configure(settings("s2", server("a"), server("b")))
	l.configure(SetConfig{Define: []DefineGuest{guest("spare", "p2")}})
	for revision, want := range []struct {
		settings string
		guests   map[string]string
	}{
		{},
		{"s1", map[string]string{"hmi": "h1", "spare": "p1"}},
		{"s1", map[string]string{"hmi": "h2", "new": "n1"}},
		{"s2", map[string]string{"hmi": "h2", "new": "n1"}},
		{"s2", map[string]string{"hmi": "h2", "new": "n1", "spare": "p2"}},
		{},
	} {
		text, guests, ok := l.state.ConfigAt(uint64(revision))
		if text != want.settings || !maps.Equal(guests, want.guests) || ok != (want.settings != "") {
			t.Errorf("ConfigAt(%d) = %q, %v, %v; want %+v", revision, text, guests, ok, want)
		}
	}
	const summary = "guest hmi changed, guest new added, guest spare removed"
	if c := l.state.Config.History[1]; c.Revision != 2 || c.By != operator || c.Comment != "bay 2" ||
		c.Summary() != summary {
		t.Errorf("History[1] = %+v; want revision 2 by olga: %s", c, summary)
	}
}

func TestTheHistoryIsBounded(t *testing.T) {
	for size, want := range map[int]int{8: MaxConfigHistory, MaxSettings: MaxConfigHistoryBytes / MaxSettings} {
		l := configured(t)
		text := func(revision uint64) string { return fmt.Sprintf("%*d", size, revision) }
		for range MaxConfigHistory + 5 {
			l.configure(settings(text(l.state.Config.Revision+1), server("a"), server("b")))
		}
		if got := len(l.state.Config.History); got != want {
			t.Errorf("settings of %d bytes: len(History) = %d; want %d", size, got, want)
		}
		oldest := l.state.Config.Revision - uint64(want)
		if got, _, ok := l.state.ConfigAt(oldest); !ok || got != text(oldest) {
			t.Errorf("settings of %d bytes: ConfigAt(%d) does not return that revision", size, oldest)
		}
		if _, _, ok := l.state.ConfigAt(oldest - 1); ok {
			t.Errorf("settings of %d bytes: ConfigAt(%d) succeeds beyond the history", size, oldest-1)
		}
	}
}

func TestTheLargestSiteFitsIntoOneCommand(t *testing.T) {
	c := settings(strings.Repeat("\"\n", MaxSettings/2), server("a"))
	for i := range MaxGuests {
		c.Define = append(c.Define, guest(fmt.Sprintf("%0*d", MaxGuestName, i), "name: g"))
	}
	if _, err := (Command{SetConfig: &c}).Encode(); err != nil {
		t.Error(err)
	}
}

func TestTimingBoundHoldsUntilSettled(t *testing.T) {
	l := configured(t)
	change := func(leaseMs, watchdogMs int) Timing {
		c := settings(fmt.Sprint(leaseMs, watchdogMs), server("a"), server("b"))
		c.Timing.LeaseMs, c.Timing.WatchdogTimeoutMs = leaseMs, watchdogMs
		return l.configure(c).state.Config.Timing
	}
	change(9000, 4000)
	change(2000, 8000)
	current := change(2000, 1000)
	if r := l.try(asHost("a"), Command{SettleTiming: &SettleTiming{Revision: 3}}); r.Code != Stale {
		t.Errorf("SettleTiming of an earlier revision = %q; want %q", r.Code, Stale)
	}
	if b := l.state.Config.TimingBound; b.LeaseMs != 9000 || b.WatchdogTimeoutMs != 8000 {
		t.Errorf("TimingBound = %+v; want a lease of 9000 ms and a watchdog timeout of 8000 ms", b)
	}
	l.do(asHost("a"), Command{SettleTiming: &SettleTiming{Revision: 4}})
	if c := l.state.Config; c.TimingBound != current || c.Revision != 4 {
		t.Errorf("settled: TimingBound = %+v in revision %d; want %+v in revision 4",
			c.TimingBound, c.Revision, current)
	}
}
