package replicated

import "testing"

// replicated is scada on host a, whose disks are copied to host b.
func replicated(t *testing.T) *log {
	l := site(t).withDisk("scada").place("scada", "a")
	l.do(hostOrder("a"), l.says("b", false))
	return l
}

// says is the word of the guest's host about the copy on to, as of now.
func (l *log) says(to string, inSync bool) Command {
	g := l.state.Guests["scada"]
	return Command{ReportReplica: &ReportReplica{Host: g.Owner, Guest: "scada", To: to, InSync: inSync, Epoch: g.Epoch, PrevIndex: g.Replica.Index}}
}

func (l *log) assigns(to string) Result {
	return l.try(hostOrder("w"), Command{Assign: &Assign{Guest: "scada", To: to, Epoch: l.state.Guests["scada"].Epoch, Reason: "test"}})
}

func TestOnlyACopyInSyncLetsAnotherHostTakeTheGuestOver(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(*log)
		want bool
	}{
		{"being made", func(*log) {}, false},
		{"in sync", func(l *log) { l.do(hostOrder("a"), l.says("b", true)) }, true},
		{"lost again", func(l *log) { l.do(hostOrder("a"), l.says("b", true)); l.do(hostOrder("a"), l.says("b", false)) }, false},
		{"in sync, said before it was lost and entered after", func(l *log) {
			late := l.says("b", true)
			l.do(hostOrder("a"), l.says("b", false))
			if r := l.try(hostOrder("a"), late); r.Code != Stale {
				t.Errorf("a late word = %+v; want it refused as stale", r)
			}
		}, false},
		{"in sync, and the guest was started anew on its host", func(l *log) {
			l.do(hostOrder("a"), l.says("b", true))
			l.do(hostOrder("a"), Command{Assign: &Assign{Guest: "scada", To: "a", Epoch: l.state.Guests["scada"].Epoch}})
		}, false},
		{"in sync, and a move to that host has begun and failed", func(l *log) {
			l.do(hostOrder("a"), l.says("b", true))
			late := l.says("b", true)
			l.move("scada", "b").ready("scada")
			l.do(hostOrder("a"), Command{FinishMove: &FinishMove{ID: l.state.Moves["scada"].ID, Outcome: Failed}})
			if r := l.try(hostOrder("a"), late); r.Code != Stale {
				t.Errorf("a word from before the move = %+v; want it refused as stale", r)
			}
		}, false},
	} {
		l := replicated(t)
		c.do(l)
		l.gone("a")
		if r := l.assigns("b"); r.OK() != c.want {
			t.Errorf("%s: Assign to b = %+v; want OK() = %v", c.name, r, c.want)
		}
	}
}

func TestATakeoverMakesTheCopyTheDisk(t *testing.T) {
	l := replicated(t)
	l.do(hostOrder("a"), l.says("b", true))
	l.gone("a")
	if r := l.assigns("b"); !r.OK() {
		t.Fatalf("Assign to b = %+v", r)
	}
	if g := l.state.Guests["scada"]; g.DiskHost != "b" || g.Replica.Host != "a" || g.Replica.InSync || !g.Replica.Consistent {
		t.Errorf("after the takeover DiskHost = %s, Replica = %+v; want b, and an old copy on a", g.DiskHost, g.Replica)
	}
	if r := l.try(hostOrder("a"), Command{ReportReplica: &ReportReplica{Host: "a", Guest: "scada", To: "b", InSync: true}}); r.Code != Stale {
		t.Errorf("the former host's word = %+v; want it refused as stale", r)
	}
}

func TestAPersonMayUseAnOldCopy(t *testing.T) {
	engineer := Requester{Name: "eve", Role: roleMayForce}
	use := Command{UseReplica: &UseReplica{Guest: "scada"}}
	l := replicated(t)
	l.do(hostOrder("a"), l.says("b", true))
	l.do(hostOrder("a"), l.says("b", false))
	if r := l.try(engineer, use); r.Code != MayStillRun {
		t.Errorf("while the guest may run = %+v; want it refused", r)
	}
	l.gone("a")
	if r := l.try(operator, use); r.Code != NotAllowed {
		t.Errorf("by an operator = %+v; want it refused", r)
	}
	l.do(engineer, use)
	if r := l.assigns("b"); !r.OK() {
		t.Errorf("Assign to b = %+v; want it carried out", r)
	}
	fresh := replicated(t) // never whole
	fresh.gone("a")
	if r := fresh.try(engineer, use); r.Code != DiskElsewhere {
		t.Errorf("a copy that was never whole = %+v; want it refused", r)
	}
}
