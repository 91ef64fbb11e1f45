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
