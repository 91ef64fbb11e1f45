package acceptance

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
	"bumpless/ha/replicated"
)

// facts are the inputs of a report.
type facts struct {
	request  api.AcceptanceRequest
	revision int
	status   api.Status
	alarms   api.AlarmList
	doctor   []api.DoctorReport
	drills   []audit.Check // of the drills that have run
}

// checks returns the lines of the report.
func (f facts) checks() []audit.Check {
	return slices.Concat(f.site(), f.bays(), f.guests(), f.drills, f.omitted(), f.standingAlarms(), f.findings())
}

func (f facts) site() []audit.Check {
	s := f.status
	redundancy := audit.Check{
		Topic: audit.TopicSite, Subject: "redundancy", Result: audit.CheckPassed,
		Text: fmt.Sprintf("every host, LAN and replica works; the failover delay is %.1f s", s.FailoverDelayS),
	}
	if !s.Redundancy.Redundant {
		redundancy.Result, redundancy.Text = audit.CheckFailed, s.Redundancy.Missing()
	}
	list := []audit.Check{redundancy}
	if was := f.request.Start.Revision; was != f.revision {
		list = append(list, audit.Check{
			Topic: audit.TopicSite, Subject: "configuration", Result: audit.CheckNotMeasured,
			Text: fmt.Sprintf("it has changed from revision %d to %d during the drills", was, f.revision),
		})
	}
	if !slices.ContainsFunc(s.Guests, func(g api.Guest) bool { return g.WantRunning }) {
		list = append(list, audit.Check{
			Topic: audit.TopicSite, Subject: "guests", Result: audit.CheckNotMeasured, Text: "no guest runs",
		})
	}
	for _, note := range s.Notes {
		list = append(list, audit.Check{Topic: audit.TopicSite, Subject: "note", Result: audit.CheckRemark, Text: note})
	}
	return list
}

func (f facts) bays() (list []audit.Check) {
	for _, g := range f.status.Groups {
		c := audit.Check{
			Topic: audit.TopicBay, Subject: g.Name, Result: audit.CheckFailed,
			Text: fmt.Sprintf("%s: %d of %d protections are able to trip", g.State, g.Able, g.Members),
		}
		switch {
		case g.State == api.GroupUnknown:
			c.Result, c.Text = audit.CheckNotMeasured, g.Reason
		case g.State != api.GroupProtected:
			c.Text += ": " + g.Reason
		case len(g.Unsupervised) > 0:
			c.Result = audit.CheckNotMeasured
			c.Text = "no stream or heartbeat shows that these guests are able to trip: " + strings.Join(g.Unsupervised, ", ")
		default:
			c.Result = audit.CheckPassed
		}
		list = append(list, c)
	}
	return list
}

func (f facts) guests() (list []audit.Check) {
	for _, g := range f.status.Guests {
		c := audit.Check{Topic: audit.TopicGuest, Subject: g.Name, Result: audit.CheckFailed}
		switch {
		case !g.WantRunning:
			c.Result, c.Text = audit.CheckRemark, "it is stopped, and was not tested"
		case g.Condition == api.ConditionAble:
			c.Result = audit.CheckPassed
			c.Text = fmt.Sprintf("it runs on %s, with a budget of %d ms and failover: %s", g.Owner, g.BudgetMs, g.Failover)
		case g.Condition == api.ConditionUnknown:
			c.Result, c.Text = audit.CheckNotMeasured, g.Reason
		default:
			c.Text = fmt.Sprintf("it is %s: %s", g.State(), g.Reason)
		}
		list = append(list, c)
	}
	return list
}

// omitted returns a check for each possible drill that has no record.
func (f facts) omitted() (list []audit.Check) {
	for _, d := range f.status.Drills() {
		if slices.ContainsFunc(f.drills, func(c audit.Check) bool { return c.Subject == d.Name() }) {
			continue
		}
		c := audit.Check{Topic: audit.TopicDrill, Subject: d.Name(), Result: audit.CheckNotMeasured, Text: "it has no record"}
		for _, o := range f.request.Omitted {
			if o.Drill != d.Name() {
				continue
			}
			if c.Text = o.Reason; o.Skipped {
				c.Result = audit.CheckSkipped
			}
		}
		list = append(list, c)
	}
	return list
}

func (f facts) standingAlarms() (list []audit.Check) {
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
		list = append(list, audit.Check{
			Topic: audit.TopicAlarm, Subject: a.Key().String(), Result: a.AcceptanceResult(), Text: state + ": " + a.Text,
		})
	}
	if len(list) == 0 {
		return []audit.Check{{Topic: audit.TopicAlarm, Subject: "list", Result: audit.CheckPassed, Text: "no alarm stands"}}
	}
	return list
}

var severityResults = map[api.Severity]audit.CheckResult{
	api.SeverityOK: audit.CheckPassed, api.SeverityWarning: audit.CheckRemark, api.SeverityCritical: audit.CheckFailed,
}

func (f facts) findings() (list []audit.Check) {
	for _, report := range f.doctor {
		for _, found := range report.Findings {
			if found.Alarm {
				continue
			}
			c := audit.Check{
				Topic: audit.TopicDoctor, Subject: report.Host + "/" + found.Check, Text: found.Summary,
				Result: cmp.Or(severityResults[found.Severity], audit.CheckNotMeasured),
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
	maxChecksBytes = audit.MaxBytes - 56<<10
)

// fit shortens the checks so that they fit into a record. It leaves out the checks that matter least, so the verdict
// stays the same.
func fit(checks []audit.Check) []audit.Check {
	checks, total := slices.Clone(checks), 0
	size := func(c audit.Check) int {
		b, _ := json.Marshal(c) // strings always encode
		return len(b) + 1
	}
	for i, c := range checks {
		checks[i].Subject = replicated.ClipTo(maxSubjectBytes, c.Subject)
		checks[i].Text = replicated.ClipTo(maxTextBytes, c.Text)
		total += size(checks[i])
	}
	had := len(checks)
	for _, result := range []audit.CheckResult{
		audit.CheckPassed, audit.CheckRemark, audit.CheckSkipped, audit.CheckNotMeasured, audit.CheckFailed,
	} {
		// The first check of each topic and result stays.
		for i := len(checks) - 1; i >= 0 && total > maxChecksBytes; i-- {
			c := checks[i]
			if c.Result == result &&
				slices.ContainsFunc(checks[:i], func(o audit.Check) bool { return o.Topic == c.Topic && o.Result == result }) {
				checks, total = slices.Delete(checks, i, i+1), total-size(c)
			}
		}
	}
	if had > len(checks) {
		checks = append(checks, audit.Check{
			Topic: audit.TopicSite, Subject: "report", Result: audit.CheckRemark,
			Text: fmt.Sprintf("%d more checks did not fit into the record; passed checks were left out first", had-len(checks)),
		})
	}
	return checks
}
