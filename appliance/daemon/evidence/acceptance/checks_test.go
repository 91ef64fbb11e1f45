package acceptance

import (
	"fmt"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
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
		drills: []evidence.Check{{Topic: evidence.TopicDrill, Subject: "failover main1", Result: evidence.CheckPassed,
			Record: "r"}},
	}
}

func report(f facts) evidence.Record {
	return evidence.Record{
		Kind: evidence.Acceptance, Writer: "a", Outcome: evidence.OutcomeCompleted,
		Acceptance: &evidence.AcceptanceFacts{Checks: fit(f.checks())},
	}.Evaluate()
}

func TestVerdict(t *testing.T) {
	alarm := func(a api.Alarm) func(*facts) { return func(f *facts) { f.alarms.Alarms = []api.Alarm{a} } }
	finding := func(s api.Severity) func(*facts) { return func(f *facts) { f.doctor[0].Findings[0].Severity = s } }
	mark := &api.Handling{By: "erin"}
	for want, cases := range map[evidence.Verdict]map[string]func(*facts){
		evidence.Passed: {
			"a healthy site":             func(*facts) {},
			"a warning":                  finding(api.SeverityWarning),
			"a low alarm":                alarm(api.Alarm{Priority: api.PriorityLow}),
			"a past event":               alarm(api.Alarm{Priority: api.PriorityHigh, Latched: true}),
			"an acknowledged high alarm": alarm(api.Alarm{Priority: api.PriorityHigh, Acknowledged: mark}),
		},
		evidence.NotMeasured: {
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
		evidence.Failed: {
			"a critical finding":           finding(api.SeverityCritical),
			"a shelved high alarm":         alarm(api.Alarm{Priority: api.PriorityHigh, Shelved: mark}),
			"an acknowledged urgent alarm": alarm(api.Alarm{Priority: api.PriorityUrgent, Acknowledged: mark}),
			"a degraded bay":               func(f *facts) { f.status.Groups[0].State = api.GroupDegraded },
			"a silent guest":               func(f *facts) { f.status.Guests[0].Condition = api.ConditionSilent },
			"no redundancy":                func(f *facts) { f.status.Redundancy = api.Redundancy{} },
			"a failed drill that the client calls skipped": func(f *facts) {
				f.drills = append(f.drills, evidence.Check{Topic: evidence.TopicDrill, Subject: "move main1",
					Result: evidence.CheckFailed})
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
	for severity, want := range map[api.Severity]evidence.Verdict{
		api.SeverityOK: evidence.Passed, api.SeverityNotChecked: evidence.NotMeasured, api.SeverityCritical: evidence.Failed,
	} {
		f := healthy()
		for i := range 300 {
			f.doctor[0].Findings = append(f.doctor[0].Findings,
				api.Finding{Check: fmt.Sprint(i, strings.Repeat("<", 2000)), Severity: severity, Summary: strings.Repeat("<", 2000)})
		}
		r := report(f)
		r.Reason = strings.Repeat("<", evidence.MaxNote)
		store, err := evidence.Open(t.TempDir())
		if err == nil {
			_, err = store.Write(r, func(evidence.Envelope) []evidence.Signature { return []evidence.Signature{{}} })
		}
		if err != nil || r.Verdict != want {
			t.Errorf("with %s findings, the verdict is %s and Write() = %v; want %s", severity, r.Verdict, err, want)
		}
	}
}
