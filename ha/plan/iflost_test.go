package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// reference returns a typical site. Two redundant protection guests are each pinned to one of two servers, and the
// guest scada runs on host a with a replicated disk.
func reference(change ...func(*Facts)) Facts {
	return two(append([]func(*Facts){func(f *Facts) {
		f.Leader, f.FailoverDelay = "w", 10*time.Second
		for i := range f.Hosts {
			f.Hosts[i].Votes = true
		}
		f.guest("main1").Failover, f.guest("main2").Failover = "pinned", "pinned"
		g := f.guest("scada")
		g.Failover, g.NeedsLease, g.DiskHost, g.ReplicaHost, g.Replicated = "auto", true, "a", "b", true
	}}, change...)...)
}

func TestIfLost(t *testing.T) {
	scada := func(change func(*Guest)) func(*Facts) { return func(f *Facts) { change(f.guest("scada")) } }
	fenced := scada(func(g *Guest) { g.Failover, g.FailoverFixed, g.NeedsLease = "fenced", true, false })
	const covered = "main1 stops, but its partner main2 is able to trip; "
	for _, tt := range []struct {
		name  string
		facts Facts
		host  string
		gaps  string
		want  string // the start of Consequences
	}{
		{"a healthy site", reference(), "a", "", covered + "scada restarts on b within 13 s"},
		{"a fenced guest with a replica", reference(fenced, scada(unproved)), "a", "design",
			covered + "scada stays down, because its host may write without its replica, so it starts elsewhere " +
				"only after `bumpless host confirm-off a` and `bumpless restore scada replica`"},
		{"a replica that is not proved yet", reference(scada(unproved)), "a", "replica",
			covered + "scada stays down, because the replica of its disks is not in sync"},
		{"the other server", reference(), "b", "", "main2 stops, but its partner main1 is able to trip"},
		{"the witness", reference(), "w", "", "no guest is interrupted"},
		{"the leader", reference(func(f *Facts) { f.Leader = "a" }), "a", "",
			covered + "scada restarts on b within 16 s"},
		{"no leader", reference(func(f *Facts) { f.Leader = "" }), "a", "unknown", "no leader is known"},
		{"the witness is off", reference(func(f *Facts) { f.host("w").Contact = false }), "b", "quorum quorum",
			"1 of 3 voting hosts would be left, which is no quorum; main2 stops, but its partner main1 is able to " +
				"trip; scada stays down, because the site has no quorum"},
		{"the partner is silent", reference(func(f *Facts) { f.guest("main2").Unable = "silent" }), "a", "partner",
			"main1 stays down, because it is pinned, " +
				"so it starts elsewhere only after `bumpless host confirm-off a`, " +
				"and its partner main2 is not able to trip (silent)"},
		{"the partners share the host", reference(joined(CauseDrain), func(f *Facts) {
			f.guest("main1").Failover, f.guest("main2").Failover = "auto", "auto"
		}), "b", "partner partner", "main1 restarts on a within 13 s, but its partner main2 would be down too"},
		{"a partner outside the site", reference(scada(func(g *Guest) { g.ReplicaHost, g.Outside = "", true })), "a",
			"", covered + "scada stops, but its partner outside the site is able to trip"},
		{"the replica is behind", reference(scada(func(g *Guest) { g.ReplicaHost = "" })), "a", "replica",
			covered + "scada stays down, because the replica of its disks is not in sync"},
		{"no replica is configured", reference(scada(func(g *Guest) { g.ReplicaHost, g.Replicated = "", false })),
			"a", "design", covered + "scada stays down, because its disks are only on host a"},
		{"no memory", reference(func(f *Facts) { f.host("b").MemoryMiB = 2000 }), "a", "capacity",
			covered + "scada stays down, because no other server can take it (b: 976 MiB free, 1024 MiB needed)"},
		{"memory for one of two guests", reference(func(f *Facts) {
			f.host("b").MemoryMiB, f.guest("main1").Failover = 2048, "auto"
		}), "a", "capacity",
			"main1 restarts on b within 13 s; scada stays down, because no other server can take it (b: 0 MiB"},
		{"the other server is drained", reference(service("b", "draining")), "a", "capacity",
			covered + "scada stays down, because no other server can take it (b: out of service)"},
		{"a device of its host", reference(scada(func(g *Guest) { g.Needs = "card" })), "a", "design",
			covered + "scada stays down, because no other server has its hypervisor, devices and networks"},
		{"no fence device", reference(fenced), "a", "design", covered + "scada stays down, because its host has no"},
		{"a broken fence device", reference(fenced, func(f *Facts) { f.host("a").HasFence = true }), "a", "proof",
			covered + "scada stays down, because its host's fence device is unusable"},
		{"a fence device", reference(fenced, func(f *Facts) { f.Hosts[0].HasFence, f.Hosts[0].FenceUsable = true, true }),
			"a", "", covered + "scada restarts on b"},
	} {
		before := fmt.Sprint(tt.facts)
		loss := IfLost(tt.facts, tt.host)
		gaps := string(loss.Gap)
		for _, f := range loss.Guests {
			gaps += " " + string(f.Gap)
		}
		gaps = strings.Join(strings.Fields(gaps), " ")
		if got := loss.Consequences(); !strings.HasPrefix(got, tt.want) || gaps != tt.gaps {
			t.Errorf("%s: IfLost() = %q with the gaps %q; want %q with %q", tt.name, got, gaps, tt.want, tt.gaps)
		}
		if loss.Tolerated != (tt.gaps == "") {
			t.Errorf("%s: Tolerated = %v with the gaps %q", tt.name, loss.Tolerated, gaps)
		}
		if fmt.Sprint(tt.facts) != before {
			t.Errorf("%s: IfLost() has modified its argument", tt.name)
		}
	}
}

func TestIfDrained(t *testing.T) {
	for _, tt := range []struct {
		name    string
		facts   Facts
		refused string
		want    string
	}{
		{"two servers", reference(), "", "scada to b; main1 to b"},
		{"memory for one guest", reference(func(f *Facts) { f.host("b").MemoryMiB = 2048 }), "",
			"scada to b; main1 stays: cannot move main1: b: 0 MiB free, 1024 MiB needed"},
		{"a refused guest takes no memory", reference(func(f *Facts) { f.host("b").MemoryMiB = 2048 }),
			"scada to b", "main1 to b; scada stays: refused"},
		{"the best server refuses", three(), "scada to b", "scada to c; main1 to c"},
	} {
		d := IfDrained(tt.facts, "a", func(guest, to string) string {
			return map[string]string{tt.refused: "refused"}[guest+" to "+to]
		})
		var got []string
		for _, m := range d.Moves {
			got = append(got, m.Guest+" to "+m.To)
		}
		for _, s := range d.Stay {
			got = append(got, s.Guest+" stays: "+s.Reason)
		}
		if strings.Join(got, "; ") != tt.want {
			t.Errorf("%s: IfDrained() = %q; want %q", tt.name, got, tt.want)
		}
	}
	after := IfDrained(reference(), "a", func(_, _ string) string { return "" }).After
	if a, b := IfLost(after, "a"), IfLost(after, "b"); !a.Tolerated || b.Tolerated {
		t.Errorf("after the drain: IfLost(a) = %+v, IfLost(b) = %+v; want only the loss of a tolerated", a, b)
	}
}

// unproved gives the guest a replica on host b that may lack acknowledged writes.
func unproved(g *Guest) { g.ReplicaHost, g.StaleReplicaHost, g.Unproved = "", "b", true }

func TestIfDrainedDescribesTheEffectOnDisks(t *testing.T) {
	scada := func(change func(*Guest)) Facts { return reference(func(f *Facts) { change(f.guest("scada")) }) }
	third := reference(func(f *Facts) {
		c := *f.host("b")
		c.Name = "c"
		f.Hosts = append(f.Hosts, c)
	})
	const none = "guest scada has no replica until a is resumed: its new writes are only on b"
	for _, tt := range []struct {
		name  string
		facts Facts
		host  string
		want  string
	}{
		{"the guest's host", reference(), "a", none},
		{"the host of a pinned guest", scada(unproved), "a", none},
		{"the replica's host", reference(), "b",
			"guest scada has no replica until b is resumed: its new writes are only on a"},
		{"a third server", third, "b", "guest scada gets a new replica on another server, which the drain waits for"},
		{"no replica", scada(func(g *Guest) { g.ReplicaHost, g.Replicated = "", false }), "a",
			"guest scada has no replica in sync on b, so its disks are copied before it moves"},
		{"a stopped guest", scada(func(g *Guest) { g.Owner, g.On, g.WantRunning, g.ReplicaHost = "", nil, false, "" }), "a",
			"guest scada has its only current disks on a, so it cannot start until that host is resumed"},
	} {
		d := IfDrained(tt.facts, tt.host, func(_, _ string) string { return "" })
		if got := strings.Join(d.Disks, "; "); got != tt.want {
			t.Errorf("%s: IfDrained().Disks = %q; want %q", tt.name, got, tt.want)
		}
	}
}

func TestReplicaThatDiffersIsUsedOnlyToLeaveAFailingHost(t *testing.T) {
	const flaw = "blocks differ"
	for _, failing := range []bool{false, true} {
		f := reference(func(f *Facts) {
			g := f.guest("scada")
			unproved(g)
			if g.ReplicaFlaw, g.ReplicaDiffers = flaw, true; failing {
				f.host("a").Health.State = Failing
			}
		})
		s := newSite(&f)
		if blocked := (pair{s, f.guest("scada"), s.places["b"]}).blocked(hostRules); blocked == failing {
			t.Errorf("with a failing host %v, the move to the replica is blocked: %v", failing, blocked)
		}
		i := slices.IndexFunc(f.Guests, func(g Guest) bool { return g.Name == "scada" })
		if fate := f.failOver(i, f.host("a")); fate.Gap != GapReplica || fate.Reason != flaw {
			t.Errorf("failOver() = %+v; want the guest to stay down because of the flaw", fate)
		}
	}
}
