package replicated

import "testing"

func TestASnapshotIsRestoredOnlyWhileTheGuestIsProvedStopped(t *testing.T) {
	engineer := Requester{Name: "eve", Role: roleMayForce}
	order := func(change SnapshotChange) Command {
		return Command{RequestSnapshot: &RequestSnapshot{Guest: "scada", Change: change, Name: "before"}}
	}
	l := replicated(t) // it runs on a
	l.do(operator, order(TakeSnapshot))
	if r := l.try(operator, order(RemoveSnapshot)); r.Code != NotAllowed {
		t.Errorf("removed by an operator = %+v; want it refused", r)
	}
	l.do(engineer, order(RemoveSnapshot))
	if r := l.try(engineer, order(RestoreSnapshot)); r.Code != MayStillRun {
		t.Errorf("restored while the guest runs = %+v; want it refused", r)
	}
	l.do(operator, Command{SetPower: &SetPower{Guest: "scada", To: PowerOff}})
	if r := l.try(engineer, order(RestoreSnapshot)); r.Code != MayStillRun {
		t.Errorf("restored before the guest is proved stopped = %+v; want it refused", r)
	}
	l.gone("a")
	before := l.state.Guests["scada"]
	l.do(engineer, order(RestoreSnapshot))
	if after := l.state.Guests["scada"]; after.Epoch != before.Epoch || after.WantRunning {
		t.Errorf("the order has changed the guest: %+v", after)
	}
	if last := l.state.Events[len(l.state.Events)-1]; last.By.Name != "eve" || last.Text != "snapshot before ordered to be guest scada's disks again" {
		t.Errorf("the log says %+v; want who ordered what", last)
	}
}
