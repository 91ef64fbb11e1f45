package replicated

import (
	"bumpless/ha/plan"
	"testing"
)

// accept applies the command with which the guest's host accepts the guest's new failover policy.
func (l *log) accept(guest string) *log {
	l.t.Helper()
	g := l.state.Guests[guest]
	l.do(asHost(g.Owner), Command{AcceptPolicy: &AcceptPolicy{Host: g.Owner, Guest: guest, Index: g.PolicyIndex}})
	return l
}

func (l *log) changeSpec(guest string, change func(*GuestSpec)) *log {
	spec := l.state.Guests[guest].GuestSpec
	change(&spec)
	return l.setSpec(spec)
}

func (l *log) remove(hosts ...string) *log {
	for _, host := range hosts {
		l.do(operator, Command{RemoveHost: &RemoveHost{Host: host}})
	}
	return l
}

func TestDefaultPolicyFollowsTheCluster(t *testing.T) {
	host := func(l *log, change func(*HostSpec)) {
		spec := server("b")
		change(&spec)
		l.remove("c").do(operator, Command{AddHost: &AddHost{HostSpec: spec}})
	}
	needsCard := func(g *GuestSpec) { g.Needs = "device:card" }
	for _, tt := range []struct {
		name, guest string
		change      func(*log)
		want        plan.Failover
	}{
		{"partners on three servers", "main1", func(l *log) { l.place("main2", "b") }, plan.Auto},
		{"partners on two servers", "main1", func(l *log) { l.remove("c") }, plan.Pinned},
		{"partners that share one of two servers", "main1", func(l *log) {
			l.remove("c").do(asHost("w"), Command{Assign: &Assign{Guest: "main2", To: "a", BesidePartner: true}})
		}, plan.Pinned},
		{"the third server is drained", "main1", func(l *log) { l.place("main2", "b").maintain("c") }, plan.Pinned},
		{"the partner is moving", "main1", func(l *log) { l.place("main2", "b").move("main2", "c") }, plan.Auto},
		{"no partner", "scada", func(l *log) { l.remove("c") }, plan.Auto},
		{"one server", "scada", func(l *log) { l.remove("b", "c") }, plan.Pinned},
		{"two voters", "scada", func(l *log) { l.remove("c", "w") }, plan.Pinned},
		{"another hypervisor", "scada", func(l *log) { host(l, func(h *HostSpec) { h.Hypervisor = "xen" }) },
			plan.Pinned},
		{"too little memory", "scada", func(l *log) { host(l, func(h *HostSpec) { h.MemoryMiB = 512 }) }, plan.Pinned},
		{"a missing device", "scada", func(l *log) { l.changeSpec("scada", needsCard) }, plan.Pinned},
		{"a device on both servers", "scada", func(l *log) {
			host(l.changeSpec("scada", needsCard), func(h *HostSpec) { h.Offers = "device:card network:process" })
		}, plan.Auto},
		{"a local disk", "scada", func(l *log) { l.withDisk("scada") }, plan.Pinned},
		{"a replica in sync", "scada", func(l *log) {
			l.withDisk("scada").place("scada", "a").do(asHost("a"), l.replicaReport("b", false))
			l.do(asHost("a"), l.replicaReport("b", true))
		}, plan.Auto},
		{"a configured policy", "scada", func(l *log) {
			l.withDisk("scada").changeSpec("scada", func(g *GuestSpec) { g.Failover = plan.Auto })
		}, plan.Auto},
	} {
		l := site(t).place(tt.guest, "a")
		tt.change(l)
		if got := l.accept(tt.guest).state.Guests[tt.guest].Policy; got != tt.want {
			t.Errorf("%s: Policy = %s; want %s", tt.name, got, tt.want)
		}
	}
}

func TestProofsThatReleaseAGuest(t *testing.T) {
	for policy, want := range map[plan.Failover]map[Proof]bool{
		plan.Auto:   {DelayElapsed: true, FencedOff: true, ConfirmedOff: true},
		plan.Fenced: {FencedOff: true, ConfirmedOff: true},
		plan.Pinned: {ConfirmedOff: true},
	} {
		for _, proof := range []Proof{DelayElapsed, FencedOff, ConfirmedOff} {
			l := site(t).changeSpec("scada", func(g *GuestSpec) { g.Failover = policy }).place("scada", "a")
			// A change of the failover policy has no effect if the guest's host was lost before it accepted the change.
			// That holds whether the new policy is stricter or more lenient.
			l.changeSpec("scada", func(g *GuestSpec) { g.Failover = map[plan.Failover]plan.Failover{plan.Auto: plan.Pinned}[policy] })
			l.do(asHost("w"), Command{HostGone: &HostGone{Host: "a", Proof: proof, Instances: map[string]uint64{"scada": 1}}})
			if got := len(l.state.Guests["scada"].MayRun) == 0; got != want[proof] {
				t.Errorf("%s guest, proof %s: released = %v; want %v", policy, proof, got, want[proof])
			}
		}
	}
}

func TestAdoptionIsRecordedOnceAndOutdatesARestart(t *testing.T) {
	l := site(t).place("scada", "a")
	adopt := Command{AdoptInstance: &AdoptInstance{Guest: "scada", Instance: 1, Process: "boot/7"}}
	if r := l.try(asHost("b"), adopt); r.Code != Stale {
		t.Errorf("AdoptInstance by another host = %+v; want it refused as stale", r)
	}
	events := len(l.state.Events)
	l.do(asHost("a"), adopt)
	l.do(asHost("a"), adopt)
	if got := l.state.Events[events:]; len(got) != 1 || got[0].Kind != EventGuestAdopted || got[0].Cause != "crash" {
		t.Errorf("events = %+v; want one adoption after a crash", got)
	}
	if r := l.try(asHost("a"), Command{Assign: &Assign{Guest: "scada", To: "a", Epoch: 1}}); r.Code != Stale {
		t.Errorf("a restart from before the adoption = %+v; want it refused as stale", r)
	}
}
