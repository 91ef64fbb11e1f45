package agent

import (
	"testing"

	"bumpless/ha/replicated"
)

// log is a sequence of commands for tests, with what they made.
type log struct {
	t     testing.TB
	state replicated.State
}

func hostOrder(name string) replicated.Requester {
	return replicated.Requester{Name: name, Role: replicated.RoleHost}
}

var (
	operator = replicated.Requester{Name: "olga", Role: "OPERATOR"}
	engineer = replicated.Requester{Name: "emil", Role: "ENGINEER"}
)

// site has the servers a, b and c and the witness w, each with room for four
// guests; main1 and main2 are partners. Nothing runs yet.
func site(t testing.TB) *log {
	l := &log{t: t, state: replicated.NewState()}
	for _, name := range []string{"a", "b", "c"} {
		l.do(hostOrder("a"), replicated.Command{RegisterHost: &replicated.RegisterHost{Name: name, Role: replicated.Server, MemoryMiB: 4096}})
	}
	l.do(hostOrder("a"), replicated.Command{RegisterHost: &replicated.RegisterHost{Name: "w", Role: replicated.Witness}})
	for _, name := range []string{"main1", "main2", "scada"} {
		spec := replicated.GuestSpec{Name: name, Spec: name, MemoryMiB: 1024, BudgetMs: 300}
		if name != "scada" {
			spec.Group = "protection"
		}
		l.do(hostOrder("a"), replicated.Command{RegisterGuest: &replicated.RegisterGuest{GuestSpec: spec, WantRunning: true}})
	}
	return l
}

// atLevel makes it the site's feature level, and all that its hosts can do.
func (l *log) atLevel(level int) *log {
	l.state.Level = level
	for name, h := range l.state.Hosts {
		h.Level = level
		l.state.Hosts[name] = h
	}
	return l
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
	l.do(hostOrder("a"), replicated.Command{Assign: &replicated.Assign{Guest: guest, To: host, Epoch: l.state.Guests[guest].Epoch, Reason: "test"}})
	return l
}

func (l *log) move(guest, to string) *log {
	l.t.Helper()
	epoch := l.state.Guests[guest].Epoch
	l.do(operator, replicated.Command{BeginMove: &replicated.BeginMove{ID: replicated.MoveID(guest, epoch+1), Guest: guest, To: to, Epoch: epoch, Reason: "test"}})
	return l
}

func (l *log) ready(guest string) *log {
	l.t.Helper()
	m := l.state.Moves[guest]
	l.do(hostOrder(m.To), replicated.Command{DestinationReady: &replicated.DestinationReady{ID: m.ID, Addresses: []string{"192.0.2.1:7000"}}})
	return l
}

func (l *log) gone(host string) *log {
	l.t.Helper()
	copies := map[string]uint64{}
	for name, g := range l.state.Guests {
		if tag, may := g.MayRun[host]; may {
			copies[name] = tag
		}
	}
	l.do(hostOrder("w"), replicated.Command{HostGone: &replicated.HostGone{Host: host, Proof: replicated.DelayElapsed, Instances: copies}})
	return l
}

func (l *log) want(guest string, wanted bool) *log {
	l.t.Helper()
	l.do(operator, replicated.Command{SetWanted: &replicated.SetWanted{Guest: guest, WantRunning: wanted}})
	return l
}

// withDisk gives the guest a local disk.
func (l *log) withDisk(guest string) *log {
	l.t.Helper()
	spec := l.state.Guests[guest].GuestSpec
	spec.LocalDisk = true
	l.do(hostOrder("a"), replicated.Command{RegisterGuest: &replicated.RegisterGuest{GuestSpec: spec}})
	return l
}
