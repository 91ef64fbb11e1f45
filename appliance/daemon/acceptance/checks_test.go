package acceptance

import (
	"fmt"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
)

// healthy returns the facts of a site that has passed one drill, and has skipped the other.
func healthy() facts {
	return facts{
		request: api.AcceptanceRequest{Omitted: []api.OmittedDrill{{Drill: "move main1", Reason: "why", Skipped: true}}},
		status: api.Status{
			Redundancy: api.Redundancy{Redundant: true},
			Groups:     []api.GroupStatus{{Name: "bay", State: api.GroupProtected}},
			Guests:     []api.Guest{{Name: "main1", WantRunning: true, Condition: api.ConditionAble}},
		},
		doctor: []api.DoctorReport{{Findings: []api.Finding{{Severity: api.SeverityOK}}}},
		drills: []audit.Check{{Topic: audit.TopicDrill, Subject: "failover main1", Result: audit.CheckPassed, Record: "r"}},
	}
}

func report(f facts) audit.Record {
	return audit.Record{
		Kind: audit.Acceptance, Writer: "a", Outcome: audit.OutcomeCompleted,
		Acceptance: &audit.AcceptanceFacts{Checks: fit(f.checks())},
	}.Evaluate()
}

func TestVerdict(t *testing.T) {
	alarm := func(a api.Alarm) func(*facts) { return func(f *facts) { f.alarms.Alarms = []api.Alarm{a} } }
	finding := func(s api.Severity) func(*facts) { return func(f *facts) { f.doctor[0].Findings[0].Severity = s } }
	mark := &api.Handling{By: "erin"}
	for want, cases := range map[audit.Verdict]map[string]func(*facts){
		audit.Passed: {
			"a healthy site":             func(*facts) {},
			"a warning":                  finding(api.SeverityWarning),
			"a low alarm":                alarm(api.Alarm{Priority: api.PriorityLow}),
			"a past event":               alarm(api.Alarm{Priority: api.PriorityHigh, Latched: true}),
			"an acknowledged high alarm": alarm(api.Alarm{Priority: api.PriorityHigh, Acknowledged: mark}),
		},
		audit.NotMeasured: {
			"a check that could not run": finding(api.SeverityNotChecked),
			"an unknown severity":        finding("new"),
			"an unsupervised guest":      func(f *facts) { f.status.Groups[0].Unsupervised = []string{"main1"} },
			"an unknown bay":             func(f *facts) { f.status.Groups[0].State = api.GroupUnknown },
			"an unexplained drill":       func(f *facts) { f.request.Omitted = nil },
			"a prevented drill":          func(f *facts) { f.request.Omitted[0].Skipped = false },
			"a changed configuration":    func(f *facts) { f.revision++ },
			"no running guest":           func(f *facts) { f.status.Guests[0].WantRunning = false },
			"only skipped drills": func(f *facts) {
				f.drills = nil
				f.request.Omitted = append(f.request.Omitted, api.OmittedDrill{Drill: "failover main1", Skipped: true})
			},
		},
		audit.Failed: {
			"a critical finding":           finding(api.SeverityCritical),
			"a shelved high alarm":         alarm(api.Alarm{Priority: api.PriorityHigh, Shelved: mark}),
			"an acknowledged urgent alarm": alarm(api.Alarm{Priority: api.PriorityUrgent, Acknowledged: mark}),
			"a degraded bay":               func(f *facts) { f.status.Groups[0].State = api.GroupDegraded },
			"a silent guest":               func(f *facts) { f.status.Guests[0].Condition = api.ConditionSilent },
			"no redundancy":                func(f *facts) { f.status.Redundancy = api.Redundancy{} },
			"a failed drill that the client calls skipped": func(f *facts) {
				f.drills = append(f.drills, audit.Check{Topic: audit.TopicDrill, Subject: "move main1", Result: audit.CheckFailed})
			},
		},
	} {
		for name, change := range cases {
			f := healthy()
			change(&f)
			if r := report(f); r.Verdict != want {
				t.Errorf("with %s, the verdict is %s; want %s", name, r.Conclusion(), want)
			}
		}
	}
}

func TestAHugeReportFitsAndKeepsItsVerdict(t *testing.T) {
	for severity, want := range map[api.Severity]audit.Verdict{
		api.SeverityOK: audit.Passed, api.SeverityNotChecked: audit.NotMeasured, api.SeverityCritical: audit.Failed,
	} {
		f := healthy()
		for i := range 300 {
			f.doctor[0].Findings = append(f.doctor[0].Findings,
				api.Finding{Check: fmt.Sprint(i, strings.Repeat("<", 2000)), Severity: severity, Summary: strings.Repeat("<", 2000)})
		}
		r := report(f)
		r.Reason = strings.Repeat("<", audit.MaxNote)
		store, err := audit.Open(t.TempDir())
		if err == nil {
			_, err = store.Write(r, func(audit.Envelope) []audit.Signature { return []audit.Signature{{}} })
		}
		if err != nil || r.Verdict != want {
			t.Errorf("with %s findings, the verdict is %s and Write() = %v; want %s", severity, r.Verdict, err, want)
		}
	}
}
