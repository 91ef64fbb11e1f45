package evidence

import (
	"fmt"
	"slices"
	"strings"
)

// Acceptance is the kind of the report of `bumpless site commission`.
const Acceptance Kind = "acceptance"

// AcceptanceFacts is the content of an acceptance report.
type AcceptanceFacts struct {
	// Revision is the revision of the site's configuration.
	Revision int     `json:"revision"`
	Checks   []Check `json:"checks"`
}

// Check is one line of an acceptance report.
type Check struct {
	Topic Topic `json:"topic"`
	// Subject names the bay, guest, host, drill or alarm.
	Subject string      `json:"subject"`
	Result  CheckResult `json:"result"`
	Text    string      `json:"text"`
	// Record and Digest are the ID and the Envelope.Digest of a drill's record.
	Record string `json:"record,omitempty"`
	Digest string `json:"digest,omitempty"`
}

// String describes the check without its result.
func (c Check) String() string {
	text := fmt.Sprintf("%s %s: %s", c.Topic, c.Subject, c.Text)
	if c.Record != "" {
		text += " (record " + c.Record + ")"
	}
	return text
}

// Topic is a section of an acceptance report.
type Topic string

// The topics of an acceptance report.
const (
	TopicSite   Topic = "site"
	TopicBay    Topic = "bay"
	TopicGuest  Topic = "guest"
	TopicDrill  Topic = "drill"
	TopicAlarm  Topic = "alarm"
	TopicDoctor Topic = "doctor"
)

// CheckResult is the result of a Check: a Verdict, or one of two results that do not affect the verdict.
type CheckResult string

// The results of a Check.
const (
	CheckPassed      = CheckResult(Passed)
	CheckFailed      = CheckResult(Failed)
	CheckNotMeasured = CheckResult(NotMeasured)

	CheckRemark  CheckResult = "remark"  // a finding that the reader should know
	CheckSkipped CheckResult = "skipped" // a drill that the site does not allow, or that the user has left out
)

// String returns the result as operators see it.
func (r CheckResult) String() string { return Verdict(r).String() }

// maxReasons is the maximum number of checks that the reason of a verdict names.
const maxReasons = 5

// reasons returns the checks that keep the report from passing, by the verdict that they give. a may be nil.
func (a *AcceptanceFacts) reasons() map[Verdict][]string {
	reasons, drilled := map[Verdict][]string{}, false
	for _, c := range a.checks() {
		switch c.Result {
		case CheckPassed:
			drilled = drilled || c.Topic == TopicDrill && c.Record != ""
		case CheckRemark, CheckSkipped:
		case CheckFailed:
			reasons[Failed] = append(reasons[Failed], c.String())
		default:
			reasons[NotMeasured] = append(reasons[NotMeasured], c.String())
		}
	}
	for v, list := range reasons {
		if len(list) > maxReasons {
			reasons[v] = append(list[:maxReasons], fmt.Sprintf("and %d more", len(list)-maxReasons))
		}
	}
	if !drilled {
		reasons[NotMeasured] = append(reasons[NotMeasured], "no drill has passed")
	}
	return reasons
}

func (a *AcceptanceFacts) checks() []Check {
	if a == nil {
		return nil
	}
	return a.Checks
}

// Of returns the checks of one topic.
func (a AcceptanceFacts) Of(t Topic) []Check {
	return slices.DeleteFunc(slices.Clone(a.Checks), func(c Check) bool { return c.Topic != t })
}

// Tally counts the checks by their result, such as "41 passed, 3 skipped".
func (a AcceptanceFacts) Tally() string {
	counts := map[CheckResult]int{}
	for _, c := range a.Checks {
		counts[c.Result]++
	}
	var parts []string
	for _, r := range []CheckResult{CheckFailed, CheckNotMeasured, CheckPassed, CheckSkipped, CheckRemark} {
		if n := counts[r]; n > 1 && r == CheckRemark {
			parts = append(parts, fmt.Sprintf("%d remarks", n))
		} else if n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, r))
		}
	}
	return strings.Join(parts, ", ")
}

// DrillCheck returns the check that refers to a drill's record.
func DrillCheck(e Envelope) (Check, error) {
	r, err := e.Record()
	if err != nil {
		return Check{}, err
	}
	if r.Kind != Drill {
		return Check{}, fmt.Errorf("record %s is not the record of a drill", r.ID)
	}
	r = r.Evaluate()
	text := r.VerdictReason
	if text == "" {
		parts := []string{r.Claim}
		for _, l := range r.Limits {
			if l.Metric != Instances {
				parts = append(parts, l.String())
			}
		}
		text = strings.Join(parts, "; ")
	}
	return Check{
		Topic: TopicDrill, Subject: r.Drill, Result: CheckResult(r.Verdict), Text: text, Record: r.ID, Digest: e.Digest(),
	}, nil
}

// Misquotation describes the first reference of r that disagrees with the drill's record, or returns "". find returns
// a record by its ID. References to records that it does not find are not checked.
func (r Record) Misquotation(find func(id string) (Envelope, bool)) string {
	for _, c := range r.Acceptance.checks() {
		e, found := find(c.Record)
		if !found {
			continue
		}
		want, err := DrillCheck(e)
		if err != nil || want.Subject != c.Subject || want.Result != c.Result || want.Digest != c.Digest {
			return fmt.Sprintf("record %s differs from what the report states about drill %.80s", c.Record, c.Subject)
		}
	}
	return ""
}
