package acceptance

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/ha/replicated"
)

// facts are the inputs of a report.
type facts struct {
	request  api.AcceptanceRequest
	revision int
	status   api.Status
	alarms   api.AlarmList
	doctor   []api.DoctorReport
	drills   []evidence.Check // of the drills that have run
}

// checks returns the lines of the report.
func (f facts) checks() []evidence.Check {
	return slices.Concat(f.site(), f.bays(), f.guests(), f.drills, f.omitted(), f.standingAlarms(), f.findings())
}

func (f facts) site() []evidence.Check {
	s := f.status
	redundancy := evidence.Check{
		Topic: evidence.TopicSite, Subject: "redundancy", Result: evidence.CheckPassed,
		Text: fmt.Sprintf("every host, LAN and replica works; the failover delay is %.1f s", s.FailoverDelayS),
	}
	if !s.Redundancy.Redundant {
		redundancy.Result, redundancy.Text = evidence.CheckFailed, s.Redundancy.Missing()
	}
	list := []evidence.Check{redundancy}
	if was := f.request.Start.Revision; was != f.revision {
		list = append(list, evidence.Check{
			Topic: evidence.TopicSite, Subject: "configuration", Result: evidence.CheckNotMeasured,
			Text: fmt.Sprintf("it has changed from revision %d to %d during the drills", was, f.revision),
		})
	}
	if !slices.ContainsFunc(s.Guests, func(g api.Guest) bool { return g.WantRunning }) {
		list = append(list, evidence.Check{
			Topic: evidence.TopicSite, Subject: "guests", Result: evidence.CheckNotMeasured, Text: "no guest runs",
		})
	}
	for _, note := range s.Notes {
		list = append(list, evidence.Check{Topic: evidence.TopicSite, Subject: "note", Result: evidence.CheckRemark,
			Text: note})
	}
	return list
}

func (f facts) bays() (list []evidence.Check) {
	for _, g := range f.status.Groups {
		c := evidence.Check{
			Topic: evidence.TopicBay, Subject: g.Name, Result: evidence.CheckFailed,
			Text: fmt.Sprintf("%s: %d of %d protections are able to trip", g.State, g.Able, g.Members),
		}
		switch {
		case g.State == api.GroupUnknown:
			c.Result, c.Text = evidence.CheckNotMeasured, g.Reason
		case g.State != api.GroupProtected:
			c.Text += ": " + g.Reason
		case len(g.Unsupervised) > 0:
			c.Result = evidence.CheckNotMeasured
			c.Text = "no stream or heartbeat shows that these guests are able to trip: " + strings.Join(g.Unsupervised, ", ")
		default:
			c.Result = evidence.CheckPassed
		}
		list = append(list, c)
	}
	return list
}

func (f facts) guests() (list []evidence.Check) {
	for _, g := range f.status.Guests {
		c := evidence.Check{Topic: evidence.TopicGuest, Subject: g.Name, Result: evidence.CheckFailed}
		switch {
		case !g.WantRunning:
			c.Result, c.Text = evidence.CheckRemark, "it is stopped, and was not tested"
		case g.Condition == api.ConditionAble:
			c.Result = evidence.CheckPassed
			c.Text = fmt.Sprintf("it runs on %s, with a budget of %d ms and failover: %s", g.Owner, g.BudgetMs, g.Failover)
		case g.Condition == api.ConditionUnknown:
			c.Result, c.Text = evidence.CheckNotMeasured, g.Reason
		default:
			c.Text = fmt.Sprintf("it is %s: %s", g.State(), g.Reason)
		}
		list = append(list, c)
	}
	return list
}

// omitted returns a check for each possible drill that has no record.
func (f facts) omitted() (list []evidence.Check) {
	for _, d := range f.status.Drills() {
		if slices.ContainsFunc(f.drills, func(c evidence.Check) bool { return c.Subject == d.Name() }) {
			continue
		}
		c := evidence.Check{Topic: evidence.TopicDrill, Subject: d.Name(), Result: evidence.CheckNotMeasured,
			Text: "it has no record"}
		for _, o := range f.request.Omitted {
			if o.Drill != d.Name() {
				continue
			}
			if c.Text = o.Reason; o.Skipped {
				c.Result = evidence.CheckSkipped
			}
		}
		list = append(list, c)
	}
	return list
}

func (f facts) standingAlarms() (list []evidence.Check) {
	for _, a := range f.alarms.Alarms {
		state := string(a.Priority)
		if a.Clearing {
			state += ", clearing"
		}
		if a.Acknowledged != nil {
			state += ", acknowledged by " + a.Acknowledged.By
		}
		if a.Shelved != nil {
			state += ", shelved by " + a.Shelved.By
		}
		list = append(list, evidence.Check{
			Topic: evidence.TopicAlarm, Subject: a.Key().String(), Result: a.AcceptanceResult(), Text: state + ": " + a.Text,
		})
	}
	if len(list) == 0 {
		return []evidence.Check{{Topic: evidence.TopicAlarm, Subject: "list", Result: evidence.CheckPassed,
			Text: "no alarm stands"}}
	}
	return list
}

var severityResults = map[api.Severity]evidence.CheckResult{
	api.SeverityOK: evidence.CheckPassed, api.SeverityWarning: evidence.CheckRemark,
	api.SeverityCritical: evidence.CheckFailed,
}

func (f facts) findings() (list []evidence.Check) {
	for _, report := range f.doctor {
		for _, found := range report.Findings {
			if found.Alarm {
				continue
			}
			c := evidence.Check{
				Topic: evidence.TopicDoctor, Subject: report.Host + "/" + found.Check, Text: found.Summary,
				Result: cmp.Or(severityResults[found.Severity], evidence.CheckNotMeasured),
			}
			if found.Impact != "" {
				c.Text += ": " + found.Impact
			}
			list = append(list, c)
		}
	}
	return list
}

const (
	maxSubjectBytes = 160
	maxTextBytes    = 600
	// maxChecksBytes leaves room for the rest of the record, also if its reasons consist of escaped characters.
	maxChecksBytes = evidence.MaxBytes - 56<<10
)

// fit shortens the checks so that they fit into a record. It leaves out the checks that matter least, so the verdict
// stays the same.
func fit(checks []evidence.Check) []evidence.Check {
	checks, total := slices.Clone(checks), 0
	size := func(c evidence.Check) int {
		b, _ := json.Marshal(c) // strings always encode
		return len(b) + 1
	}
	for i, c := range checks {
		checks[i].Subject = replicated.ClipTo(maxSubjectBytes, c.Subject)
		checks[i].Text = replicated.ClipTo(maxTextBytes, c.Text)
		total += size(checks[i])
	}
	had := len(checks)
	for _, result := range []evidence.CheckResult{
		evidence.CheckPassed, evidence.CheckRemark, evidence.CheckSkipped, evidence.CheckNotMeasured, evidence.CheckFailed,
	} {
		// The first check of each topic and result stays.
		for i := len(checks) - 1; i >= 0 && total > maxChecksBytes; i-- {
			c := checks[i]
			if c.Result == result &&
				slices.ContainsFunc(checks[:i], func(o evidence.Check) bool { return o.Topic == c.Topic && o.Result == result }) {
				checks, total = slices.Delete(checks, i, i+1), total-size(c)
			}
		}
	}
	if had > len(checks) {
		checks = append(checks, evidence.Check{
			Topic: evidence.TopicSite, Subject: "report", Result: evidence.CheckRemark,
			Text: fmt.Sprintf("%d more checks did not fit into the record; passed checks were left out first", had-len(checks)),
		})
	}
	return checks
}
