package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// two returns the typical site of two servers and a witness. main1 and scada run on host a, and main2 on host b.
func two(change ...func(*Facts)) Facts {
	f := Facts{Now: 10 * time.Hour, LeaderFor: 9 * time.Hour, Lease: 3 * time.Second,
		Hosts: []Host{
			{Name: "a", Server: true, Service: InService, Contact: true, MemoryMiB: 4096, Health: Health{State: OK},
				WellFor:   time.Hour,
				LoadKnown: true},
			{Name: "b", Server: true, Service: InService, Contact: true, MemoryMiB: 4096, Health: Health{State: OK},
				WellFor:   time.Hour,
				LoadKnown: true},
			{Name: "w", Service: InService, Contact: true}},
		Guests: []Guest{running("main1", "a", "protection"), running("main2", "b", "protection"),
			running("scada", "a", "")}}
	for _, c := range change {
		c(&f)
	}
	return f
}

// three returns the same site as the function two, plus a third server c.
func three(change ...func(*Facts)) Facts {
	f := two()
	f.Hosts = slices.Insert(f.Hosts, 2, Host{
		Name:      "c",
		Server:    true,
		Service:   InService,
		Contact:   true,
		MemoryMiB: 4096,
		Health:    Health{State: OK},
		WellFor:   time.Hour,
		LoadKnown: true,
	})
	for _, c := range change {
		c(&f)
	}
	return f
}

func running(name, host, group string) Guest {
	return Guest{
		Name:        name,
		Group:       group,
		MemoryMiB:   1024,
		BudgetMs:    300,
		WantRunning: true,
		Owner:       host,
		On:          []string{host},
		Settled:     true,
	}
}

// leaving adds n moves of other guests off host a.
func leaving(n int, standby bool) func(*Facts) {
	return func(f *Facts) {
		f.Moves = slices.Repeat([]Move{{Guest: "other", From: "a", To: "c", Standby: standby}}, n)
	}
}

// asleep puts host c to sleep and removes all guests except scada.
func asleep(f *Facts) {
	h := f.host("c")
	h.Service, h.Sleep, h.Contact = "maintenance", "asleep", false
	f.Guests = f.Guests[2:]
}

func sick(host, source string, state HealthState) func(*Facts) {
	return func(f *Facts) {
		h := f.host(host)
		h.Health, h.WellFor = Health{State: state, Findings: []Finding{{Source: source, State: state,
			Text: source + " is " + string(state), Cause: map[string]string{"temperature": "heat"}[source]}}}, 0
	}
}

func (f *Facts) host(name string) *Host {
	return &f.Hosts[slices.IndexFunc(f.Hosts, func(h Host) bool { return h.Name == name })]
}

func (f *Facts) guest(name string) *Guest {
	return &f.Guests[slices.IndexFunc(f.Guests, func(g Guest) bool { return g.Name == name })]
}

func service(host string, service Service) func(*Facts) {
	return func(f *Facts) { f.host(host).Service, f.host(host).WellFor = service, 0 }
}

func mode(s Situation, m Mode) func(*Facts) {
	return func(f *Facts) { f.Automation.Modes = map[Situation]Mode{s: m} }
}

// came records a past move that brought the guest to its current host. The move ended the duration ago before now.
func came(guest, from string, cause Cause, ago time.Duration) func(*Facts) {
	return func(f *Facts) {
		g := f.guest(guest)
		g.LastMove = fmt.Sprintf("%s-%d", guest, len(f.Past))
		f.Past = append(f.Past, Move{
			ID:      g.LastMove,
			Guest:   guest,
			From:    from,
			To:      g.Owner,
			Outcome: Moved,
			Cause:   cause,
			Ended:   f.Now - ago,
			EndSeen: true,
		})
	}
}

func load(host string, busy float64, guests map[string]float64) func(*Facts) {
	return func(f *Facts) {
		h := f.host(host)
		h.Load = HostLoad{Capacity: Load{CPUs: 10}, All: Load{CPUs: 10 * busy}, Guests: map[string]Load{}}
		for name, share := range guests {
			f.guest(name).Load = Load{CPUs: 10 * share}
			h.Load.Guests[name] = f.guest(name).Load
		}
	}
}

// idle returns a site of three servers without guests, in which the leader may switch a server off.
func idle(change ...func(*Facts)) Facts {
	all := []func(*Facts){load("a", 0.1, nil), load("b", 0.1, nil), load("c", 0.1, nil), mode(Consolidate, Act),
		func(f *Facts) { f.Guests = nil }}
	return three(append(all, change...)...)
}

func keepApart(f *Facts) { f.KeepApart = true }

func justWell(f *Facts) { f.host("a").WellFor = 0 }

// joined puts main1 on main2's host by a move that ended a minute ago.
func joined(cause Cause) func(*Facts) {
	return func(f *Facts) {
		*f.guest("main1") = running("main1", "b", "protection")
		came("main1", "a", cause, time.Minute)(f)
	}
}

// down removes the guest's instance.
func down(guest string) func(*Facts) {
	return func(f *Facts) { g := f.guest(guest); g.Owner, g.On, g.Settled = "", nil, false }
}

// ownCPUs gives dedicated CPUs to both guests of the redundant pair, and gives every host the given number of CPUs for
// guests.
func ownCPUs(guest, host int) func(*Facts) {
	return func(f *Facts) {
		f.guest("main1").OwnCPUs, f.guest("main2").OwnCPUs = guest, guest
		for i := range f.Hosts {
			f.Hosts[i].CPUs = host
		}
	}
}

func wakes(host string) func(*Facts) { return func(f *Facts) { f.host(host).Wakes = true } }

func TestNext(t *testing.T) {
	tests := []struct {
		name  string
		facts Facts
		want  string // "" for nothing
	}{
		{"everything is healthy", two(), ""},
		{"a drained host is emptied", two(service("a", "draining")), "drain scada a to b, act"},
		{"a drained host keeps a partner if the site forbids sharing", two(service("a", "draining"), keepApart),
			"drain scada a to b, act"},
		{"a third server is better than sharing, even if it is degraded",
			three(service("b", "draining"), sick("c", "ptp", Degraded)), "drain main2 b to c, act"},
		{"sharing needs memory", two(service("b", "draining"), func(f *Facts) { f.host("a").MemoryMiB = 3000 }), ""},
		{"sharing needs CPUs", two(service("b", "draining"), ownCPUs(2, 3)), ""},
		{"sharing with enough CPUs", two(service("b", "draining"), ownCPUs(2, 4)), "drain main2 b to a, act"},
		{"a new leader waits for the third server before it shares", three(service("b", "draining"),
			func(f *Facts) { f.LeaderFor, f.host("c").Contact = time.Second, false }), ""},
		{"a guest starts next to its partner", two(service("a", "maintenance"), down("main1")),
			"place main1  to b, act"},
		{"a guest stays down if the site forbids sharing", two(service("a", "maintenance"), down("main1"), keepApart),
			""},
		{"a failing host is emptied", two(sick("a", "nvme", Failing)), "evacuate scada a to b, act"},
		{"a failing host of three: the guest without a partner moves first", three(sick("a", "nvme", Failing)),
			"evacuate scada a to c, act"},
		{"a second guest is copied at the same time", three(sick("a", "nvme", Failing), leaving(1, false)),
			"evacuate scada a to c, act"},
		{"a third guest waits for the LANs", three(sick("a", "nvme", Failing), leaving(2, false)), ""},
		{"a guest with a standby does not wait for the LANs, and goes to its standby", three(sick("a", "nvme", Failing),
			leaving(2, false), func(f *Facts) { f.Guests[2].StandbyHost = "b" }), "evacuate scada a to b, act"},
		{"a fifth guest waits", three(sick("a", "nvme", Failing), leaving(4, true)), ""},
		{"partners never move at once", three(service("a", "draining"), func(f *Facts) {
			f.Guests, f.Guests[1].Owner, f.Guests[1].On = f.Guests[:2], "a", []string{"a", "b"}
			f.Moves = []Move{{ID: "main2-2", Guest: "main2", From: "a", To: "b"}}
		}), ""},
		{"evacuation in advise mode", two(sick("a", "nvme", Failing), mode(Evacuate, Advise)),
			"evacuate scada a to b, advise"},
		{"evacuation turned off", two(sick("a", "nvme", Failing), mode(Evacuate, Off)), ""},
		{"a degraded host keeps its guests", two(sick("a", "power-supply", Degraded)), ""},
		{"a failing host is emptied onto a degraded one", two(sick("a", "nvme", Failing), sick("b", "ptp", Degraded)),
			"evacuate scada a to b, act"},
		{"a drain proceeds when both hosts are degraded", two(service("a", "draining"), sick("a", "ptp", Degraded),
			sick("b", "ptp", Degraded), keepApart), "drain scada a to b, act"},
		{"a failing host takes none", two(service("a", "draining"), sick("b", "nvme", Failing)), ""},
		{"heat of the whole site", three(sick("a", "temperature", Failing), sick("b", "temperature", Failing),
			sick("c", "temperature", Degraded)), ""},
		{"unknown is no reason to act", two(sick("a", "nvme", Unknown)), ""},
		{"unknown is better than failing", two(sick("a", "nvme", Failing), sick("b", "nvme", Unknown)),
			"evacuate scada a to b, act"},
		{"main2 has nowhere to go", two(sick("b", "nvme", Failing), keepApart), ""},
		{"main2 shares main1's host", two(sick("b", "nvme", Failing)), "evacuate main2 b to a, act"},

		{"partners are separated without a delay", two(joined(CauseDrain), justWell), "separate main1 b to a, act"},
		{"partners are separated after an evacuation", two(joined(CauseEvacuation), justWell),
			"separate main1 b to a, act"},
		{"a degraded host separates partners", two(joined(CauseDrain), sick("a", "ptp", Degraded)),
			"separate main1 b to a, act"},
		{"a drained host of unknown health separates partners", two(joined(CauseDrain), sick("a", "nvme", Unknown)),
			"separate main1 b to a, act"},
		{"an evacuated host of unknown health does not", two(joined(CauseEvacuation), sick("a", "nvme", Unknown),
			down("scada"), func(f *Facts) { f.guest("scada").WantRunning = false }), ""},
		{"partners wait after a second evacuation", two(joined(CauseEvacuation), joined(CauseEvacuation), justWell),
			""},
		{"partners stay together during maintenance", two(joined(CauseDrain), service("a", "maintenance")), ""},
		{"partners stay together during a drill", two(joined(CauseDrill), func(f *Facts) { f.Drill = true }), ""},
		{"partners are separated after a drill's failover", two(joined(CauseFailover),
			func(f *Facts) { f.Drill = true }), "separate main1 b to a, act"},
		{"partners that a user joined stay together for a while", two(joined(CauseUser)), ""},
		{"partners that a user joined are separated later", two(joined(CauseUser),
			func(f *Facts) { f.Now += DefaultRestoreAfter }), "separate main1 b to a, act"},
		{"partners are separated when the site forbids sharing", two(joined(CauseUser), keepApart),
			"separate main1 b to a, act"},
		{"the guest that joined leaves, even if its partner was restarted since", two(joined(CauseDrain),
			func(f *Facts) { f.guest("main2").Arrived = 99 }), "separate main1 b to a, act"},
		{"the partner leaves if the guest cannot", two(joined(CauseDrain),
			func(f *Facts) { f.guest("main1").Tied = true }), "separate main2 b to a, act"},

		{"a guest returns", two(came("scada", "b", CauseEvacuation, time.Hour)), "restore scada a to b, act"},
		{"a guest returns after a drain", two(came("scada", "b", CauseDrain, time.Hour)), "restore scada a to b, act"},
		{"a guest that a user moved stays", two(came("scada", "b", CauseUser, time.Hour)), ""},
		{"not before the host has been healthy for a while", two(came("scada", "b", CauseDrain, time.Hour),
			func(f *Facts) { f.host("b").WellFor = 9 * time.Minute }), ""},
		{"later when it left that host before", two(came("scada", "b", CauseDrain, 2*time.Hour),
			came("scada", "b", CauseDrain, time.Hour), func(f *Facts) { f.host("b").WellFor = 19 * time.Minute }), ""},
		{"not to a host of unknown health", two(came("scada", "b", CauseDrain, time.Hour), sick("b", "nvme", Unknown)),
			""},

		{"an overloaded host is relieved", three(load("a", 0.95, map[string]float64{"scada": 0.3, "main1": 0.3}),
			load("c", 0.2, nil)), "relieve main1 a to c, advise"},
		{"no relief that overloads another host",
			two(load("a", 0.95, map[string]float64{"scada": 0.3}), load("b", 0.5, nil)), ""},
		{"no relief by moving a guest that has just arrived", two(load("a", 0.95, map[string]float64{"scada": 0.3}),
			load("b", 0.2, nil), came("scada", "b", CauseUser, time.Minute)), ""},
		{"no relief before the load has persisted", two(load("a", 0.95, map[string]float64{"scada": 0.3}),
			load("b", 0.2, nil), func(f *Facts) { f.host("a").LoadKnown = false }), ""},
		{"guests are spread", two(func(f *Facts) {
			f.Guests = []Guest{running("g1", "a", ""), running("g2", "a", ""), running("g3", "a", ""),
				running("g4", "a", "")}
		}), "spread g1 a to b, advise"},
		{"three idle servers", three(load("a", 0.1, nil), load("b", 0.1, nil), load("c", 0.1, nil),
			func(f *Facts) { f.Guests = f.Guests[:0] }), "consolidate  a to , advise"},
		{"the leader stays on", three(load("a", 0.1, nil), load("b", 0.1, nil), load("c", 0.1, nil),
			func(f *Facts) { f.Guests, f.Leader = f.Guests[:0], "a" }), "consolidate  b to , advise"},
		{"no idle server can be powered on remotely", idle(), ""},
		{"one idle server can be powered on remotely", idle(wakes("c")), "consolidate  c to , act"},
		{"a recently woken server stays on", three(load("a", 0.1, nil), load("b", 0.1, nil), load("c", 0.1, nil),
			func(f *Facts) { f.Guests = f.Guests[:0]; f.host("a").WellFor = time.Minute }), ""},
		{"a host sleeps, and the others are idle", three(asleep, load("a", 0.1, nil), load("b", 0.1, nil)), ""},
		{"a sleeping host is woken before it is needed", three(asleep, load("a", 0.6, nil), load("b", 0.1, nil)),
			"wake  c to , act"},
		{"a sleeping host is woken when another host is degraded", three(asleep, sick("b", "nvme", Degraded)),
			"wake  c to , act"},
		{"a sleeping host is woken when a witness is lost", three(asleep, func(f *Facts) {
			f.Hosts = append(f.Hosts, Host{Name: "w2", Service: InService, Unreachable: true})
		}), "wake  c to , act"},
		{"a sleeping host is woken when the last witness is removed", three(asleep, func(f *Facts) {
			for i := range f.Hosts {
				if !f.Hosts[i].Server {
					f.Hosts[i].Service = Removed
				}
			}
		}), "wake  c to , act"},
		{"a new leader without contact wakes no host",
			three(asleep, func(f *Facts) { f.LeaderFor = time.Second; f.host("a").Contact = false }), ""},
	}
	for _, tt := range tests {
		var got []string
		for _, p := range Next(tt.facts) {
			got = append(got, fmt.Sprintf("%s %s %s to %s, %s", p.Situation, p.Guest, p.From, p.To, p.Mode))
		}
		if strings.Join(got, "; ") != tt.want {
			t.Errorf("%s: Next() = %q; want %q", tt.name, got, tt.want)
		}
	}
}

// A refusal can be temporary, because a rebooted destination becomes ready and a busy guest becomes quieter. If the
// guest's host is failing, the move is therefore retried without waiting for a change in the site.
func TestRefusedEvacuationIsRetried(t *testing.T) {
	for _, c := range []struct {
		name  string
		state HealthState
		ago   time.Duration
		want  bool
	}{
		{"the host fails, a moment ago", Failing, time.Second, false},
		{"the host fails, a minute ago", Failing, time.Minute, true},
		{"the host is drained, a minute ago", OK, time.Minute, false},
	} {
		f := two(sick("a", "nvme", c.state), keepApart)
		if c.state == OK {
			service("a", "draining")(&f)
		}
		f.RetryPause = func(int) time.Duration { return 20 * time.Second }
		f.guest("scada").LastMove = "scada-2"
		f.Past = []Move{{ID: "scada-2", Guest: "scada", From: "a", To: "b", Outcome: Refused, Ended: f.Now - c.ago,
			EndSeen: true}}
		if got := slices.ContainsFunc(Next(f), func(p Proposal) bool { return p.Guest == "scada" }); got != c.want {
			t.Errorf("%s: the refused move is tried again: %v; want %v", c.name, got, c.want)
		}
	}
}

// Two redundant partners share a host, and a server that has just returned refuses the first move that would separate
// them. The move must be retried.
func TestRefusedSeparationIsRetried(t *testing.T) {
	for ago, want := range map[time.Duration]int{time.Second: 0, time.Minute: 1} {
		f := two(joined(CauseDrain), came("main1", "b", CauseSeparate, ago))
		f.RetryPause = func(int) time.Duration { return 20 * time.Second }
		f.Past[1].To, f.Past[1].Outcome, f.guest("main1").Tries = "a", Refused, 1
		if got := Next(f); len(got) != want || want == 1 && got[0].Guest != "main1" {
			t.Errorf("%v after the refusal: Next() = %+v; want %d moves of main1", ago, got, want)
		}
	}
}

func TestDrainAfterUnsuccessfulMove(t *testing.T) {
	for _, tt := range []struct {
		name      string
		last      Move
		tries     int
		requested uint64 // index of the latest drain request; the move began at index 5
		want      bool
	}{
		{"cancelled", Move{Outcome: Cancelled}, 1, 4, false},
		{"cancelled, and the drain requested again", Move{Outcome: Cancelled}, 1, 6, true},
		{"the destination was slow", Move{Outcome: Refused}, 2, 4, true},
		{"the destination never prepares", Move{Outcome: Refused}, 3, 4, false},
		{"the budget cannot be met", Move{Outcome: Refused, Prepared: true}, 1, 4, false},
	} {
		f := two(service("b", "draining"), came("main2", "b", CauseDrain, time.Hour))
		f.RetryPause = func(int) time.Duration { return 20 * time.Second }
		m := &f.Past[0]
		m.To, m.Index, m.Outcome, m.Prepared = "a", 5, tt.last.Outcome, tt.last.Prepared
		f.guest("main2").Tries, f.host("b").ServiceIndex = tt.tries, tt.requested
		if got := Next(f); len(got) > 0 != tt.want {
			t.Errorf("%s: Next() = %+v; want another attempt: %v", tt.name, got, tt.want)
		}
	}
}

func TestCancelledSeparationWaits(t *testing.T) {
	for ago, want := range map[time.Duration]int{time.Minute: 0, DefaultRestoreAfter: 1} {
		f := two(joined(CauseDrain), came("main1", "b", CauseSeparate, ago))
		f.Past[1].To, f.Past[1].Outcome = "a", Cancelled
		if got := Next(f); len(got) != want {
			t.Errorf("%v after the cancellation: Next() = %+v; want %d moves", ago, got, want)
		}
	}
}
