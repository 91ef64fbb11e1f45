package audit

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Verdict is the result of comparing measurements with limits.
type Verdict string

// The verdicts of a limit and of a record.
const (
	Passed      Verdict = "passed"       // the operation succeeded, and every limit was measured and kept
	Failed      Verdict = "failed"       // the operation did not succeed, or a limit was exceeded
	NotMeasured Verdict = "not-measured" // nothing is known to have failed, but a limit was not measured
)

// String returns the verdict as operators see it.
func (v Verdict) String() string { return strings.ReplaceAll(string(v), "-", " ") }

// The outcomes of an operation that succeeded. Every other outcome gives the verdict Failed.
const (
	OutcomeMoved     = "moved"     // a move or an evacuation
	OutcomeEmptied   = "emptied"   // a drain
	OutcomeRestored  = "restored"  // a failover whose new instance sent a frame
	OutcomeRestarted = "restarted" // a failover of a guest that no host can measure
	OutcomeCompleted = "completed" // a drill that ran all its steps and restored the site
)

var successes = []string{OutcomeMoved, OutcomeEmptied, OutcomeRestored, OutcomeRestarted, OutcomeCompleted}

// The metrics that are measured on the station bus; see Measurement.
const (
	Blackout  = "blackout"  // time in ms for which the guest sent no frames
	Instances = "instances" // number of instances of the guest that were sending at the same time
)

// Limit is an upper bound on a metric, together with its Result.
type Limit struct {
	Metric string  `json:"metric"` // Blackout or Instances
	Guest  string  `json:"guest"`
	Max    float64 `json:"max"`
	// NoMax is true if the metric must be measured, but any value is accepted.
	NoMax bool   `json:"no_max,omitempty"`
	Unit  string `json:"unit,omitempty"`
	// Planned is true for an operation in which the guest should keep running, such as a move. If the guest had already
	// stopped sending before the operation, the blackout then counts as not measured.
	Planned bool `json:"planned,omitempty"`
	Result
}

// Result is what Record.Evaluate derives for one limit.
type Result struct {
	// Measured is nil if no host could measure the metric. Reason then explains why.
	Measured *float64 `json:"measured"`
	Reason   string   `json:"reason,omitempty"`
	// By is the host whose Measurement decides the verdict.
	By string `json:"by,omitempty"`
	// For a blackout limit, FromUs and ToUs are the times of the guest's last frame before the blackout and its first
	// frame after it, as Unix times in microseconds.
	FromUs  int64   `json:"from_us,omitempty"`
	ToUs    int64   `json:"to_us,omitempty"`
	Verdict Verdict `json:"verdict,omitempty"`
}

// WithinBudget returns the limits of a guest that keeps running: a blackout of at most budgetMs, and one instance.
func WithinBudget(guest string, budgetMs int) []Limit {
	return onBus(guest, Limit{Max: float64(budgetMs), Planned: true})
}

// RestartedWithin returns the limits of a guest that is restarted: a blackout of at most ms, and one instance.
// If ms is 0, the blackout may have any length.
func RestartedWithin(guest string, ms int64) []Limit {
	return onBus(guest, Limit{Max: float64(ms), NoMax: ms == 0})
}

func onBus(guest string, blackout Limit) []Limit {
	blackout.Metric, blackout.Guest, blackout.Unit = Blackout, guest, "ms"
	return []Limit{blackout, {Metric: Instances, Guest: guest, Max: 1}}
}

// Evaluate returns r with the Result of each limit and with its verdict. It is the only source of verdicts, and
// depends only on the record's kind, outcome, bounds, hosts and measurements. Note and Forced have no verdict.
func (r Record) Evaluate() Record {
	r.Limits, r.Verdict, r.VerdictReason = slices.Clone(r.Limits), "", ""
	if r.Kind == Note || r.Kind == Forced {
		return r
	}
	reasons := map[Verdict][]string{}
	if !slices.Contains(successes, r.Outcome) {
		reasons[Failed] = []string{strings.TrimSuffix(r.Outcome+": "+r.OutcomeReason, ": ")}
	}
	for i := range r.Limits {
		l := &r.Limits[i]
		l.Result = r.result(*l)
		reasons[l.Verdict] = append(reasons[l.Verdict], l.String())
	}
	r.Verdict = Passed
	for _, v := range []Verdict{NotMeasured, Failed} {
		if len(reasons[v]) > 0 {
			r.Verdict, r.VerdictReason = v, strings.Join(reasons[v], "; ")
		}
	}
	return r
}

func (r Record) result(l Limit) Result {
	measured := slices.DeleteFunc(slices.Clone(r.Measured), func(m Measurement) bool { return m.Guest != l.Guest })
	switch {
	case len(measured) == 0:
		return Result{Verdict: NotMeasured, Reason: "no host has reported on the guest"}
	case l.Metric == Blackout:
		return l.blackout(slices.MaxFunc(measured, r.compareBlackouts))
	case l.Metric == Instances:
		m := slices.MaxFunc(measured, func(a, b Measurement) int { return cmp.Compare(a.Instances, b.Instances) })
		if m.Instances == 0 {
			return Result{Verdict: NotMeasured, Reason: "no host has seen a frame of an instance of its own"}
		}
		return Result{Measured: new(float64(m.Instances)), By: m.Host, Verdict: l.verdict(float64(m.Instances))}
	}
	return Result{Verdict: NotMeasured, Reason: "the metric is unknown"}
}

// compareBlackouts ranks the hosts' measurements of a blackout by their value as evidence. It prefers a measurement
// that has a result, then one from a host that was not involved in the event, and then the longest blackout.
func (r Record) compareBlackouts(a, b Measurement) int {
	rank := func(m Measurement) []int {
		tested := slices.ContainsFunc(r.Hosts, func(h Host) bool { return h.Name == m.Host && h.UnderTest })
		var ranks []int
		for _, better := range []bool{m.Measurable(), m.ToUs > 0, !tested, m.Ongoing} {
			ranks = append(ranks, map[bool]int{true: 1}[better])
		}
		return ranks
	}
	return cmp.Or(slices.Compare(rank(a), rank(b)), cmp.Compare(a.GapMs, b.GapMs))
}

// silentBeforeMs is a threshold in ms. If a guest's next frame is already overdue by this much when a planned operation
// begins, the blackout is not blamed on that operation.
const silentBeforeMs = 1000

func (l Limit) blackout(m Measurement) Result {
	r := Result{Verdict: NotMeasured}
	switch {
	case !m.Measurable():
		r.Reason = m.Host + ": " + m.Problem
	case l.Planned && float64(m.FromUs-m.GapFromUs)/1000 > m.IntervalMs+silentBeforeMs:
		r.Reason = "the guest was already silent"
	case m.Ongoing:
		r.Reason = fmt.Sprintf("the guest has sent no frame for %.1f s", m.GapMs/1000)
		if r.By, r.FromUs = m.Host, m.GapFromUs; l.verdict(m.GapMs-m.IntervalMs) == Failed {
			r.Verdict = Failed
		}
	default:
		r = Result{
			Measured: m.BlackoutMs,
			By:       m.Host,
			FromUs:   m.GapFromUs,
			ToUs:     m.GapToUs,
			Verdict:  l.verdict(*m.BlackoutMs),
		}
	}
	return r
}

func (l Limit) verdict(value float64) Verdict {
	if l.NoMax || value <= l.Max {
		return Passed
	}
	return Failed
}

// Contradiction describes how the results or the verdict of r differ from those that its measurements give. It
// returns "" if they agree. The reasons are not compared, because their wording may change between releases.
func (r Record) Contradiction() string {
	want := r.Evaluate()
	for i, l := range r.Limits {
		if l.Reason = want.Limits[i].Reason; !reflect.DeepEqual(l, want.Limits[i]) {
			return fmt.Sprintf("its measurements do not give the result that it states for %s of guest %s",
				l.Metric, l.Guest)
		}
	}
	if r.Verdict != want.Verdict {
		return fmt.Sprintf("it states the verdict %q, but its measurements give %q", r.Verdict, want.Verdict)
	}
	return ""
}

// Bound describes the limit without its result, such as "at most 300 ms".
func (l Limit) Bound() string {
	if l.NoMax {
		return "no limit"
	}
	return "at most " + l.quantity(l.Max)
}

// Value describes the result of the limit, such as "12.5 ms".
func (l Limit) Value() string {
	if l.Measured == nil {
		return "not measured (" + l.Reason + ")"
	}
	return l.quantity(*l.Measured)
}

func (l Limit) quantity(f float64) string {
	return strings.TrimSpace(strconv.FormatFloat(f, 'f', -1, 64) + " " + l.Unit)
}

// String describes the limit and its result.
func (l Limit) String() string {
	return fmt.Sprintf("%s of guest %s: %s, %s", l.Metric, l.Guest, l.Value(), l.Bound())
}

// Conclusion returns the record's verdict with its reason, or "" if it has none.
func (r Record) Conclusion() string {
	if r.VerdictReason == "" {
		return r.Verdict.String()
	}
	return r.Verdict.String() + ": " + r.VerdictReason
}
