package agent

import (
	"testing"
	"time"

	"bumpless/ha/replicated"
)

// log applies Raft commands in tests and holds the resulting cluster state.
type log struct {
	t     testing.TB
	state replicated.State
}

func asHost(name string) replicated.Requester {
	return replicated.Requester{Name: name, Role: replicated.RoleHost}
}

var (
	operator = replicated.Requester{Name: "olga", Role: "OPERATOR"}
	engineer = replicated.Requester{Name: "emil", Role: "ENGINEER"}
)

// site returns a site with the witness w and the servers a, b and c, each with memory for four guests. The guests main1
// and main2 form a redundant pair. No guest runs yet.
func site(t testing.TB) *log {
	l := &log{t: t, state: replicated.NewState()}
	l.configure(replicated.SetConfig{
		Settings: "site",
		Timing:   DefaultTiming().Replicated(),
		Hosts:    []replicated.HostSpec{server("a", 4096)},
	})
	for _, spec := range []replicated.HostSpec{server("b", 4096), server("c", 4096),
		{Name: "w", Role: replicated.Witness}} {
		l.do(operator, replicated.Command{AddHost: &replicated.AddHost{HostSpec: spec}})
	}
	for _, name := range []string{"main1", "main2", "scada"} {
		spec := replicated.GuestSpec{Name: name, MemoryMiB: 1024, BudgetMs: 300}
		if name != "scada" {
			spec.Group = "protection"
		}
		l.setSpec(spec)
	}
	return l
}

func server(name string, memoryMiB int) replicated.HostSpec {
	return replicated.HostSpec{Name: name, Role: replicated.Server, MemoryMiB: memoryMiB}
}

// configure applies c to the current revision.
func (l *log) configure(c replicated.SetConfig) {
	l.t.Helper()
	c.Base = l.state.Config.Revision
	l.do(operator, replicated.Command{SetConfig: &c})
}

// defining returns the change that adds a guest that is to run, or changes a guest.
func (l *log) defining(spec replicated.GuestSpec, definition string) *replicated.SetConfig {
	define := replicated.DefineGuest{GuestSpec: spec, Definition: definition, WantRunning: true}
	return &replicated.SetConfig{Base: l.state.Config.Revision, Define: []replicated.DefineGuest{define}}
}

// setSpec adds a guest, or changes the spec of a guest without changing its definition.
func (l *log) setSpec(spec replicated.GuestSpec) {
	l.t.Helper()
	l.configure(*l.defining(spec, spec.Name))
}

// setTiming changes the site's timing.
func (l *log) setTiming(change func(*Timing)) *log {
	l.t.Helper()
	timing := DefaultTiming().With(l.state.Config.Timing)
	change(&timing)
	c := replicated.SetConfig{Settings: "site", Timing: timing.Replicated()}
	for _, h := range l.state.Hosts {
		c.Hosts = append(c.Hosts, replicated.HostSpec{Name: h.Name, Role: h.Role, MemoryMiB: h.MemoryMiB})
	}
	l.configure(c)
	return l
}

// terms returns the conditions of a lease that is granted under the site's current timing settings.
func (l *log) terms() Terms { return DefaultTiming().With(l.state.Config.Timing).Terms() }

// stepAndPet calls Step, and then confirms each watchdog pet and each disk write (StoreClaim) that the agent has asked
// for, as if the hardware responded immediately.
func stepAndPet(a Agent, now time.Duration, e Event) (Agent, []Action) {
	a, actions := Step(a, now, e)
	for _, p := range find[Permit](actions) {
		if pet := (WatchdogPetted{NotAfter: p.Until, Timeout: p.Timeout}); pet.NotAfter != a.watchdog.guards ||
			pet.Timeout != a.watchdog.timeout {
			actions = append(actions, a.Advance(now, pet)...)
		}
	}
	for _, store := range find[StoreClaim](actions) {
		actions = append(actions, a.Advance(now, ClaimStored{Guest: store.Claim.Guest})...)
	}
	return a, actions
}

func (l *log) try(by replicated.Requester, c replicated.Command) replicated.Result {
	c.By = by
	next, r := replicated.Apply(l.state, c)
	l.state = next
	return r
}

func (l *log) do(by replicated.Requester, c replicated.Command) replicated.Result {
	l.t.Helper()
	r := l.try(by, c)
	if !r.OK() {
		l.t.Fatalf("%s: %s", r.Code, r.Text)
	}
	return r
}

func (l *log) place(guest, host string) *log {
	l.t.Helper()
	l.do(asHost("a"), replicated.Command{
		Assign: &replicated.Assign{Guest: guest, To: host, Epoch: l.state.Guests[guest].Epoch, Reason: "test"},
	})
	return l
}

func (l *log) move(guest, to string) *log {
	l.t.Helper()
	epoch := l.state.Guests[guest].Epoch
	l.do(operator, replicated.Command{
		BeginMove: &replicated.BeginMove{ID: replicated.MoveID(guest, epoch+1), Guest: guest, To: to, Epoch: epoch,
			Reason: "test"},
	})
	return l
}

func (l *log) ready(guest string) *log {
	l.t.Helper()
	m := l.state.Moves[guest]
	l.do(asHost(m.To), replicated.Command{
		DestinationReady: &replicated.DestinationReady{ID: m.ID, Addresses: []string{"192.0.2.1:7000"}},
	})
	return l
}

func (l *log) gone(host string) *log {
	l.t.Helper()
	instances := map[string]uint64{}
	for name, g := range l.state.Guests {
		if tag, may := g.MayRun[host]; may {
			instances[name] = tag
		}
	}
	l.do(asHost("w"), replicated.Command{
		HostGone: &replicated.HostGone{Host: host, Proof: replicated.ConfirmedOff, Instances: instances},
	})
	return l
}

func (l *log) want(guest string, wanted bool) *log {
	l.t.Helper()
	to := replicated.PowerOff
	if wanted {
		to = replicated.PowerOn
	}
	l.do(operator, replicated.Command{SetPower: &replicated.SetPower{Guest: guest, To: to}})
	return l
}

// withDisk gives the guest a local disk.
func (l *log) withDisk(guest string) *log {
	l.t.Helper()
	spec := l.state.Guests[guest].GuestSpec
	spec.LocalDisk = true
	l.setSpec(spec)
	return l
}
