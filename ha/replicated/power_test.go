package replicated

import (
	"testing"

	"bumpless/ha/plan"
)

// stoppedForRestore returns a site in which a restore on host b has asked main1 to shut down.
func stoppedForRestore(t *testing.T) *log {
	l := site(t).place("main1", "a").place("main2", "b")
	l.do(engineer, Command{SetPower: &SetPower{Guest: "main1", To: PowerOff, GraceMs: 5000, RestoreHost: "b"}})
	return l
}

func TestCancelledRestoreRestartsAGuestThatIsShuttingDown(t *testing.T) {
	l := stoppedForRestore(t)
	l.do(engineer, Command{SetPower: &SetPower{Guest: "main1", To: PowerOn, RestoreHost: "b"}})
	if r := l.try(operator, Command{SetPower: &SetPower{Guest: "main2", To: PowerOff}}); r.Code != PartnerDown {
		t.Errorf("stop of the partner = %+v; want %s", r, PartnerDown)
	}
	if g := l.state.Guests["main1"]; g.GraceMs != 5000 || g.RestoreHost != "" {
		t.Errorf("GraceMs = %d, RestoreHost = %q; want 5000 and none", g.GraceMs, g.RestoreHost)
	}
	if got := l.place("main1", "a").state.Guests["main1"].StartCause; got != plan.CauseRestart {
		t.Errorf("StartCause = %q; want %q", got, plan.CauseRestart)
	}
}

func TestUserMayWithdrawTheStopOfARestore(t *testing.T) {
	if g := stoppedForRestore(t).want("main1", true).state.Guests["main1"]; !g.hasInstance() || g.RestoreHost != "" {
		t.Errorf("the guest is %+v; want it to keep its instance", g)
	}
}

func TestGuestDoesNotStartOnPartlyRestoredData(t *testing.T) {
	l := stoppedForRestore(t)
	l.do(asHost("a"), Command{ReportStopped: &ReportStopped{Host: "a", Guest: "main1", Epoch: 1}})
	if r := l.try(operator, Command{SetPower: &SetPower{Guest: "main1", To: PowerOn}}); r.Code != Busy {
		t.Errorf("start during the restore = %+v; want %s", r, Busy)
	}
	l.want("main1", false).want("main1", true) // the remedy that the refusal names
}
