package replicated

import "testing"

func TestRestoreNeedsStoppedGuest(t *testing.T) {
	engineer := Requester{Name: "eve", Role: roleMayForce}
	request := func(change SnapshotChange) Command {
		return Command{RequestSnapshot: &RequestSnapshot{Guest: "scada", Change: change, Name: "before"}}
	}
	l := replicated(t) // scada runs on host a
	l.do(operator, request(TakeSnapshot))
	if r := l.try(operator, request(RemoveSnapshot)); r.Code != NotAllowed {
		t.Errorf("removed by an operator = %+v; want it refused", r)
	}
	l.do(engineer, request(RemoveSnapshot))
	if r := l.try(engineer, request(RestoreSnapshot)); r.Code != MayStillRun {
		t.Errorf("restored while the guest runs = %+v; want it refused", r)
	}
	l.do(operator, Command{SetPower: &SetPower{Guest: "scada", To: PowerOff}})
	if r := l.try(engineer, request(RestoreSnapshot)); r.Code != MayStillRun {
		t.Errorf("restored before the guest is proved stopped = %+v; want it refused", r)
	}
	l.gone("a")
	before := l.state.Guests["scada"]
	l.do(engineer, request(RestoreSnapshot))
	if after := l.state.Guests["scada"]; after.Epoch != before.Epoch || after.WantRunning {
		t.Errorf("the request has changed the guest: %+v", after)
	}
	if last := l.state.Events[len(l.state.Events)-1]; last.By.Name != "eve" ||
		last.Text != "restore of snapshot before to guest scada's disks requested" {
		t.Errorf("last event = %+v; want the requester and the operation", last)
	}
}

func TestRunningSnapshotProtectsThePartner(t *testing.T) {
	for verb := range runningPartners(t).interrupting("main2", "b") {
		l := runningPartners(t)
		try := func() Result {
			return l.try(operator, l.observing(l.interrupting("main2", "b")[verb], operator, Ability{}, Ability{}))
		}
		l.do(operator, l.interrupting("main1", "a")["snapshot"])
		if r := try(); r.OK() || !containsAll(r.Text, "main1", "a snapshot") {
			t.Errorf("%s during the partner's snapshot = %+v; want it refused", verb, r)
		}
		index := l.state.Guests["main1"].Snapshot.Index
		for host, index := range map[string]uint64{"b": index, "a": index - 1} {
			end := Command{EndSnapshot: &EndSnapshot{Guest: "main1", Index: index}}
			if r := l.try(Requester{Name: host, Role: RoleHost}, end); r.OK() {
				t.Errorf("host %s ended the snapshot with index %d; want it refused", host, index)
			}
		}
		l.do(Requester{Name: "a", Role: RoleHost}, Command{EndSnapshot: &EndSnapshot{Guest: "main1", Index: index}})
		if r := try(); !r.OK() {
			t.Errorf("%s after the partner's snapshot = %+v; want it accepted", verb, r)
		}
	}
}

func TestSnapshotEndsWithItsInstance(t *testing.T) {
	l := runningPartners(t)
	l.do(operator, l.interrupting("main1", "a")["snapshot"])
	if l.gone("a"); l.state.Guests["main1"].TakesSnapshot() {
		t.Error("TakesSnapshot() = true after the guest's host was lost; want false")
	}
}
