package replicated

import (
	"bumpless/ha/plan"
	"strings"
	"testing"
)

// replicated returns a site in which scada runs on host a and replicates its disks to host b.
func replicated(t *testing.T) *log {
	l := site(t).withDisk("scada").place("scada", "a")
	l.do(asHost("a"), l.replicaReport("b", false))
	return l
}

// replicaReport returns a current report from scada's host about the replica on host to.
func (l *log) replicaReport(to string, inSync bool) Command {
	g := l.state.Guests["scada"]
	return Command{
		ReportReplica: &ReportReplica{Host: g.Owner, Guest: "scada", To: to, InSync: inSync, Epoch: g.Epoch,
			PrevIndex: g.Replica.Index, Generation: g.Disks.Issued},
	}
}

// synced reports the replica on host b as in sync, accepts the policy that follows, and proves the replica.
func (l *log) synced() *log {
	l.t.Helper()
	l.do(asHost("a"), l.replicaReport("b", true))
	l.do(asHost("a"), Command{AcceptPolicy: &AcceptPolicy{Host: "a", Guest: "scada",
		Index: l.state.Guests["scada"].PolicyIndex}})
	l.do(asHost("a"), l.replicaReport("b", true))
	return l
}

func (l *log) assigns(to string) Result {
	return l.try(asHost("w"), Command{
		Assign: &Assign{Guest: "scada", To: to, Epoch: l.state.Guests["scada"].Epoch, Reason: "test"},
	})
}

func TestFailoverNeedsInSyncReplica(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(*log)
		want bool
	}{
		{"being made", func(*log) {}, false},
		{"in sync", func(l *log) { l.synced() }, true},
		{"in sync, but reported under a policy that lets the host write alone", func(l *log) {
			l.do(asHost("a"), l.replicaReport("b", true))
		}, false},
		{"lost again", func(l *log) {
			l.synced()
			l.do(asHost("a"),
				l.replicaReport("b", false))
		}, false},
		{"in sync, reported before the replica was lost and committed afterwards", func(l *log) {
			late := l.replicaReport("b", true)
			l.do(asHost("a"), l.replicaReport("b", false))
			if r := l.try(asHost("a"), late); r.Code != Stale {
				t.Errorf("a late report = %+v; want it refused as stale", r)
			}
		}, false},
		{"in sync, and the guest was restarted on its host", func(l *log) {
			l.synced()
			l.do(asHost("a"), Command{Assign: &Assign{Guest: "scada", To: "a", Epoch: l.state.Guests["scada"].Epoch}})
		}, false},
		{"in sync, and a move to that host has begun and failed", func(l *log) {
			l.synced()
			late := l.replicaReport("b", true)
			l.move("scada", "b").ready("scada")
			l.do(asHost("a"), Command{FinishMove: &FinishMove{ID: l.state.Moves["scada"].ID, Outcome: plan.Failed}})
			if r := l.try(asHost("a"), late); r.Code != Stale {
				t.Errorf("a report from before the move = %+v; want it refused as stale", r)
			}
		}, true},
	} {
		l := replicated(t)
		c.do(l)
		l.gone("a")
		if r := l.assigns("b"); r.OK() != c.want {
			t.Errorf("%s: Assign to b = %+v; want OK() = %v", c.name, r, c.want)
		}
	}
}

func TestFailoverPromotesReplica(t *testing.T) {
	l := replicated(t)
	l.synced()
	l.gone("a")
	if r := l.assigns("b"); !r.OK() {
		t.Fatalf("Assign to b = %+v", r)
	}
	if g := l.state.Guests["scada"]; g.DiskHost != "b" || g.Replica.Host != "a" || g.Replica.InSync ||
		!g.Replica.Consistent {
		t.Errorf("after the failover DiskHost = %s, Replica = %+v; want b, and a stale replica on a",
			g.DiskHost, g.Replica)
	}
	if r := l.try(asHost("a"),
		Command{ReportReplica: &ReportReplica{Host: "a", Guest: "scada", To: "b", InSync: true}}); r.Code != Stale {
		t.Errorf("the former host's report = %+v; want it refused as stale", r)
	}
}

func TestEngineerMayUseStaleReplica(t *testing.T) {
	engineer := Requester{Name: "eve", Role: roleMayForce}
	use := Command{UseReplica: &UseReplica{Guest: "scada"}}
	l := replicated(t)
	l.synced()
	l.do(asHost("a"), l.replicaReport("b", false))
	if r := l.try(engineer, use); r.Code != MayStillRun {
		t.Errorf("while the guest may run = %+v; want it refused", r)
	}
	l.gone("a")
	if r := l.try(operator, use); r.Code != NotAllowed {
		t.Errorf("by an operator = %+v; want it refused", r)
	}
	l.do(engineer, use)
	if r := l.assigns("b"); !r.OK() {
		t.Errorf("Assign to b = %+v; want success", r)
	}
	fresh := replicated(t) // its replica was never in sync
	fresh.gone("a")
	if r := fresh.try(engineer, use); r.Code != DiskElsewhere {
		t.Errorf("a replica that was never in sync = %+v; want it refused", r)
	}
}

// scrubbed reports the result of a scrub of the replica on host b.
func (l *log) scrubbed(differs bool) *log {
	l.t.Helper()
	report := l.replicaReport("b", true)
	report.ReportReplica.Differs = differs
	l.do(asHost("a"), report)
	return l
}

// withDisks gives scada a new definition with the given local disks.
func (l *log) withDisks(paths ...string) *log {
	l.t.Helper()
	return l.configure(SetConfig{Define: []DefineGuest{
		{GuestSpec: l.state.Guests["scada"].GuestSpec, Definition: strings.Join(paths, " "), Disks: paths},
	}})
}

func TestReplicaWithAFlawAllowsNoFailover(t *testing.T) {
	const added = "/srv/added.img"
	for name, c := range map[string]struct {
		do   func(*log)
		want bool
	}{
		"a scrub has found differences": {func(l *log) { l.scrubbed(true) }, false},
		"they were repaired":            {func(l *log) { l.scrubbed(true).scrubbed(false) }, true},
		"a disk was added":              {func(l *log) { l.withDisks(diskPath, added) }, false},
		"a disk was added, and the replica was reported again": {
			func(l *log) { l.withDisks(diskPath, added).scrubbed(false) }, false},
		"a disk was added and removed": {
			func(l *log) { l.withDisks(diskPath, added).withDisks(diskPath).scrubbed(false) }, true},
		"a disk was added, and the guest was restarted": {
			func(l *log) { l.withDisks(diskPath, added).place("scada", "a").synced() }, true},
	} {
		l := replicated(t).synced()
		c.do(l)
		g := l.state.Guests["scada"]
		if flaw := l.state.ReplicaFlaw(g); (flaw == "") != c.want || (g.WantedPolicy == plan.Auto) != c.want {
			t.Errorf("%s: ReplicaFlaw() = %q with the policy %s; want a failover: %v", name, flaw, g.WantedPolicy, c.want)
		}
		if g.AwaitsSyncReport("b") || !g.ReplicaReady() {
			t.Errorf("%s: the replica %+v awaits another report", name, g.Replica)
		}
		if r := l.gone("a").assigns("b"); r.OK() != c.want {
			t.Errorf("%s: Assign to b = %+v; want OK() = %v", name, r, c.want)
		}
	}
}

func TestMoveToAReplicaThatDiffersNeedsForce(t *testing.T) {
	l := replicated(t).synced().scrubbed(true)
	epoch := l.state.Guests["scada"].Epoch
	move := Command{BeginMove: &BeginMove{ID: MoveID("scada", epoch+1), Guest: "scada", To: "b", Epoch: epoch}}
	if r := l.try(operator, move); r.Code != DiskElsewhere {
		t.Fatalf("BeginMove = %+v; want it refused", r)
	}
	move.Force = true
	l.do(Requester{Name: "eve", Role: roleMayForce}, move)
	l.ready("scada").do(asHost("b"), Command{FinishMove: &FinishMove{ID: move.BeginMove.ID, Outcome: plan.Moved}})
	if g := l.state.Guests["scada"]; g.Owner != "b" || !l.state.ReplicaDiffers(g) || g.Replica.Proved {
		t.Errorf("after the move, the replica is %+v; want it to differ still", g.Replica)
	}
}

func TestOnlyAGuestThatCanBecomeAutoFailsOverToItsReplica(t *testing.T) {
	for policy, want := range map[plan.Failover]bool{"": true, plan.Auto: true, plan.Fenced: false, plan.Pinned: false} {
		l := replicated(t) // the replica is not in sync yet, so the default policy is Pinned
		g := l.state.Guests["scada"]
		if g.Failover = policy; l.state.FailsOverToReplica(g) != want {
			t.Errorf("with failover %q, FailsOverToReplica() = %v; want %v", policy, !want, want)
		}
	}
}
