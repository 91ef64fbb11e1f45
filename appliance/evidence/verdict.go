package evidence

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
	Delay     = "delay"     // time in ms by which the longest gap between the guest's frames exceeded their usual interval
	Instances = "instances" // number of instances of the guest that were sending at the same time
)

// Limit is an upper bound on a metric, together with its Result.
type Limit struct {
	Metric string  `json:"metric"` // Blackout, Delay or Instances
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
	// Measured is nil if no host could measure the metric. For a blackout, it is the longest Stop of the guest, raised
	// or lowered to lie within Bounds. Without a Stop it is the upper bound. Reason explains why Measured is nil, why
	// it does not decide the verdict, or that it exceeds the limit although the switchover did not.
	Measured *float64 `json:"measured"`
	Reason   string   `json:"reason,omitempty"`
	// Bounds are the shortest and the longest blackout that fit the gap on the station bus.
	Bounds *[2]float64 `json:"bounds,omitempty"`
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

// Undisturbed returns the limits of a guest that is never stopped: no frame is more than ms late, and one instance.
func Undisturbed(guest string, ms int) []Limit {
	limits := WithinBudget(guest, ms)
	limits[0].Metric = Delay
	return limits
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
// depends only on the record's kind, outcome, limits, hosts, measurements, stops and checks. Note, Forced and Start
// have no verdict.
func (r Record) Evaluate() Record {
	r.Limits, r.Verdict, r.VerdictReason = slices.Clone(r.Limits), "", ""
	if r.Kind == Note || r.Kind == Forced || r.Kind == Start {
		return r
	}
	reasons := map[Verdict][]string{}
	if r.Kind == Acceptance {
		reasons = r.Acceptance.reasons()
	}
	if !slices.Contains(successes, r.Outcome) {
		reasons[Failed] = append(reasons[Failed], strings.TrimSuffix(r.Outcome+": "+r.OutcomeReason, ": "))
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
	case l.Metric == Blackout || l.Metric == Delay:
		return l.interruption(slices.MaxFunc(measured, r.compareBlackouts), r.longestStop(l.Guest))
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

// longestStop returns the longest Stop of the guest in ms. It returns nil if there is none, or if one lacks its figure.
func (r Record) longestStop(guest string) (ms *float64) {
	for _, s := range r.Stops {
		switch {
		case s.Guest != guest:
		case s.Ms == nil:
			return nil
		case ms == nil || *s.Ms > *ms:
			ms = s.Ms
		}
	}
	return ms
}

// interruption returns the result of a limit on a blackout or a delay. stopMs may be nil.
func (l Limit) interruption(m Measurement, stopMs *float64) Result {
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
		r = Result{Measured: m.MinBlackoutMs, Verdict: l.verdict(*m.MinBlackoutMs)}
		if l.Metric == Blackout {
			r = l.blackout(*m.MinBlackoutMs, max(*m.MinBlackoutMs, m.GapMs), stopMs)
		}
		r.By, r.FromUs, r.ToUs = m.Host, m.GapFromUs, m.GapToUs
	}
	return r
}

// blackout returns the result for a blackout that the station bus shows to be between minMs and maxMs. A lower bound
// can only prove a failure. To pass, the limit needs the upper bound or the migrator's figure stopMs, and
// stopMs must not contradict the station bus.
func (l Limit) blackout(minMs, maxMs float64, stopMs *float64) Result {
	value := maxMs
	if stopMs != nil {
		value = min(max(*stopMs, minMs), maxMs)
	}
	r := Result{Measured: &value, Bounds: &[2]float64{minMs, maxMs}, Verdict: l.verdict(value)}
	switch {
	case stopMs == nil && l.verdict(minMs) != r.Verdict:
		r.Verdict, r.Reason = NotMeasured, "the guest's frames are too far apart for a verdict"
	case stopMs != nil && r.Verdict == Passed && l.verdict(*stopMs) == Failed:
		r.Verdict, r.Reason = NotMeasured, "the migration process measured "+l.quantity(*stopMs)
	case stopMs != nil && r.Verdict == Failed && l.verdict(*stopMs) == Passed:
		// The gap still counts: the guest was silent, and the move's load may have caused that.
		r.Reason = "the switchover stopped the guest for only " + l.quantity(*stopMs) +
			"; the gap comes from a slow resume, the load of the move, a busy host or the guest itself"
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

// Value describes the result of the limit, such as "12.5 ms (2.5 to 22.5 ms on the station bus)".
func (l Limit) Value() string {
	switch {
	case l.Measured == nil:
		return "not measured (" + l.Reason + ")"
	case l.Bounds == nil:
		return l.quantity(*l.Measured)
	}
	text := strconv.FormatFloat(l.Bounds[0], 'f', -1, 64) + " to " + l.quantity(l.Bounds[1])
	switch {
	case l.Reason != "":
		return text + " (" + l.Reason + ")"
	case *l.Measured < l.Bounds[1]:
		return l.quantity(*l.Measured) + " (" + text + " on the station bus)"
	}
	return text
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
