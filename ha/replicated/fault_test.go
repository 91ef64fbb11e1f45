package replicated

import (
	"testing"

	"bumpless/ha/plan"
)

func TestReportFault(t *testing.T) {
	l := site(t).place("scada", "a")
	for _, tt := range []struct {
		by    Requester
		fault Fault
		code  Code
		event EventKind
		cause plan.Cause
	}{
		{asHost("b"), Fault{1, FaultPanic, 1, false}, NotAllowed, "", plan.CauseCrash},
		{operator, Fault{1, FaultPanic, 1, false}, NotAllowed, "", plan.CauseCrash},
		{asHost("a"), Fault{2, FaultPanic, 1, false}, Stale, "", plan.CauseCrash},
		{asHost("a"), Fault{1, "tired", 1, false}, Malformed, "", plan.CauseCrash},
		{asHost("a"), Fault{1, FaultSilent, 1, false}, "", EventGuestSilent, plan.CauseCrash},
		{asHost("a"), Fault{1, FaultSilent, 1, false}, "", "", plan.CauseCrash},
		{asHost("a"), Fault{1, FaultSilent, 2, false}, "", EventGuestSilent, plan.CauseCrash},
		{asHost("a"), Fault{1, FaultHung, 3, false}, "", EventGuestHung, plan.CauseHang},
		{asHost("a"), Fault{1, FaultSilent, 2, false}, "", "", plan.CauseHang}, // a late duplicate
		{asHost("a"), Fault{1, FaultHung, 3, true}, "", "", plan.CauseCrash},
		{asHost("a"), Fault{1, FaultPanic, 4, false}, "", EventGuestPanicked, plan.CausePanic},
	} {
		before := len(l.state.Events)
		r := l.try(tt.by, Command{ReportFault: &ReportFault{Guest: "scada", Fault: tt.fault}})
		var event EventKind
		if len(l.state.Events) > before {
			event = l.state.Events[before].Kind
		}
		cause := l.state.NextStartCause(l.state.Guests["scada"], "a")
		if r.Code != tt.code || event != tt.event || cause != tt.cause {
			t.Errorf("ReportFault(%v) by %s = %q, event %q, cause %q; want %q, %q, %q",
				tt.fault, tt.by.Name, r.Code, event, cause, tt.code, tt.event, tt.cause)
		}
	}
	l.place("scada", "a")
	if got := l.state.NextStartCause(l.state.Guests["scada"], "a"); got != plan.CauseCrash {
		t.Errorf("NextStartCause() of the next instance = %q; want %q", got, plan.CauseCrash)
	}
}
