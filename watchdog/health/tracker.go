package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// DefaultWellAfter is how long a value must be normal before its state improves. A part that fails and recovers within
// minutes, as power supplies do, keeps its bad state in between.
const DefaultWellAfter = 2 * time.Minute

// forgetAfter is how long a previously healthy component must be missing to count as removed on purpose.
const forgetAfter = day

// Tracker evaluates sensor readings, and keeps the history that the rules need. Create one with NewTracker. It is not
// safe for concurrent use.
type Tracker struct {
	rules     []Rule
	wellAfter time.Duration
	tracks    map[key]*track
}

type key struct{ source, rule, component string }

// NewTracker returns a Tracker that applies the rules. A wellAfter of 0 means DefaultWellAfter.
func NewTracker(rules []Rule, wellAfter time.Duration) *Tracker {
	return &Tracker{rules: rules, wellAfter: cmp.Or(wellAfter, DefaultWellAfter), tracks: map[key]*track{}}
}

// SetRules replaces the health rules and the recovery delay wellAfter. It keeps the history of readings, except for
// rules that are no longer in the list. If a new threshold makes a component healthy, its state improves only after
// wellAfter.
func (t *Tracker) SetRules(rules []Rule, wellAfter time.Duration) {
	t.rules, t.wellAfter = rules, cmp.Or(wellAfter, DefaultWellAfter)
	for k, s := range t.tracks {
		if i := slices.IndexFunc(rules, func(r Rule) bool { return r.Name == k.rule }); i >= 0 {
			s.rule = rules[i]
		} else if k.rule != "" {
			delete(t.tracks, k)
		}
	}
}

// track is the history of one component under one rule.
type track struct {
	rule             Rule
	finding          Finding
	degraded, failed level
	counts           []count // samples of a counter within the rule's window
	seen             time.Time
	// value is the last value read. before is the total that earlier runs of the daemon have counted, for a counter
	// that restarts with the daemon (Rule.OfDaemon).
	value, before float64
}

// level is the hysteresis state of one threshold.
type level struct {
	From   time.Time `json:"from,omitzero"` // when the crossing began; zero while the threshold is not crossed
	Last   time.Time `json:"last,omitzero"` // the last poll at which the threshold was crossed
	Active bool      `json:"active,omitempty"`
}

func (l *level) step(crossed bool, after, wellAfter time.Duration, now time.Time) {
	if !crossed {
		l.From = time.Time{}
		if now.Sub(l.Last) >= wellAfter {
			l.Active = false
		}
		return
	}
	if l.From.IsZero() {
		l.From = now
	}
	l.Last = now
	l.Active = l.Active || now.Sub(l.From) >= after
}

// Evaluate records the readings of one poll, or a part of them, and returns the host's health. now must not decrease
// between calls.
func (t *Tracker) Evaluate(readings []Reading, now time.Time) Report {
	for _, r := range readings {
		for _, o := range numberDuplicates(r.Observations) {
			t.observe(r.Source, o, now)
		}
		t.missing(r, now)
	}
	return t.Report(readings, now)
}

// Report returns the host's health after Evaluate has recorded the readings of a poll in several parts.
func (t *Tracker) Report(readings []Reading, now time.Time) Report {
	sources, silent := []SourceStatus{}, map[string]bool{}
	for _, r := range readings {
		silent[r.Source] = r.Failed != ""
		sources = append(sources, SourceStatus{
			Name:     r.Source,
			Readings: len(r.Observations),
			Absent:   r.Absent,
			Failed:   r.Failed,
			TookMs:   float64(r.Took.Microseconds()) / 1000,
		})
	}
	var all []Finding
	for k, track := range t.tracks {
		if track.finding.State == Unknown && now.Sub(track.seen) >= forgetAfter {
			delete(t.tracks, k)
			continue
		}
		if silent[k.source] && track.finding.State == OK {
			continue // the sensor source cannot be read, so the component's last healthy reading is out of date
		}
		all = append(all, track.finding)
	}
	return report(all, sources)
}

// numberDuplicates gives each observation a unique component name within its rule. Many BMCs use one name for several
// sensors, and a healthy sensor must not hide a faulty one.
func numberDuplicates(list []Observation) []Observation {
	list = slices.Clone(list)
	seen := map[key]int{}
	for i, o := range list {
		k := key{rule: o.Rule, component: o.Component}
		if seen[k]++; seen[k] > 1 {
			list[i].Component = fmt.Sprintf("%s #%d", o.Component, seen[k])
		}
	}
	return list
}

func (t *Tracker) observe(source string, o Observation, now time.Time) {
	k := key{source, o.Rule, o.Component}
	s := t.tracks[k]
	if s == nil {
		i := slices.IndexFunc(t.rules, func(r Rule) bool { return r.Name == o.Rule })
		if i < 0 {
			return // the rule is disabled in the configuration
		}
		s = &track{
			rule:    t.rules[i],
			finding: Finding{Source: source, Component: o.Component, Rule: o.Rule, State: OK, Since: now},
		}
		t.tracks[k] = s
	}
	s.seen = now
	s.observe(o, t.wellAfter, now)
}

func (s *track) observe(o Observation, wellAfter time.Duration, now time.Time) {
	r := s.rule
	degraded, failing := r.thresholds(o)
	if limited := degraded != 0 || failing != 0; limited && !r.plausible(o.Value) {
		s.unknown("the sensor reports an implausible value", r.amount(o.Value), now)
		return
	}
	last := s.value
	s.value = o.Value
	if r.OfDaemon {
		o.Value += s.before
	}
	value := o.Value
	if r.Window > 0 {
		value = s.grown(last, o.Value, now)
	}
	s.degraded.step(r.crossed(value, degraded), r.DegradedAfter, wellAfter, now)
	s.failed.step(r.crossed(value, failing), r.FailingAfter, wellAfter, now)
	state, threshold := OK, cmp.Or(degraded, failing)
	switch {
	case s.failed.Active:
		state, threshold = Failing, failing
	case s.degraded.Active:
		state, threshold = Degraded, degraded
	}
	s.become(state, now)
	s.describe(o, value, threshold)
}

func (s *track) describe(o Observation, value, threshold float64) {
	r, f := s.rule, &s.finding
	f.Value, f.Unit, f.Threshold, f.Cause, f.Remedy = value, r.Unit, threshold, r.Cause, ""
	f.DisplayValue = cmp.Or(o.DisplayValue, r.amount(value))
	if r.Window > 0 {
		f.DisplayValue += fmt.Sprintf(" in %g h, %g in all", r.Window.Hours(), o.Value)
	}
	name := strings.ReplaceAll(r.Name, "_", " ")
	if f.Summary = cmp.Or(o.Text, name); f.State == OK {
		return
	}
	f.Remedy = r.Advice
	if o.Text == "" {
		f.Summary = name + " " + r.reached(threshold)
	}
}

func (s *track) become(state State, now time.Time) {
	if s.finding.State != state {
		s.finding.State, s.finding.Since = state, now
	}
}

// unknown marks a healthy component as Unknown. A bad state stays, because a missing reading is not a recovery.
func (s *track) unknown(what, shown string, now time.Time) {
	if s.finding.State == OK || s.finding.State == Unknown {
		s.become(Unknown, now)
		s.finding.Summary, s.finding.DisplayValue = what, shown
	}
}

// missing marks as Unknown the components that were read earlier but are absent from reading r. If the whole sensor
// source has failed, it records a single finding for the source.
func (t *Tracker) missing(r Reading, now time.Time) {
	whole := key{source: r.Source}
	if r.Failed != "" {
		if t.tracks[whole] == nil {
			t.tracks[whole] = &track{finding: Finding{
				Source:    r.Source,
				Component: r.Source,
				State:     Unknown,
				Since:     now,
			}}
		}
		// The error goes into DisplayValue, not Summary, because it may contain a changing time or port.
		t.tracks[whole].seen = now
		t.tracks[whole].unknown("the sensor source cannot be read", r.Failed, now)
		return
	}
	delete(t.tracks, whole)
	for k, s := range t.tracks {
		if k.source == r.Source && !s.seen.Equal(now) {
			s.unknown("the component is no longer detected", r.Absent, now)
		}
	}
}

// count is a sample of a counter.
type count struct {
	At    time.Time `json:"at"`
	Value float64   `json:"value"`
}

// mostCounts is the number of samples that are kept per window.
const mostCounts = 64

// grown returns the counter's increase within the window. The count before the first poll is ignored, because its age
// is unknown. A counter that decreases has been reset, and its increase before the reset still counts.
func (s *track) grown(last, value float64, now time.Time) float64 {
	if value < last {
		for i := range s.counts {
			s.counts[i].Value -= last
		}
	}
	// To bound memory, keep only one counter sample for each fraction of the time window. That is enough, because the
	// increase is computed from the newest value and the oldest sample within the window.
	if n := len(s.counts); n == 0 || now.Sub(s.counts[n-1].At) >= s.rule.Window/mostCounts {
		s.counts = append(s.counts, count{now, value})
	}
	for len(s.counts) > 1 && now.Sub(s.counts[0].At) > s.rule.Window {
		s.counts = s.counts[1:]
	}
	return value - s.counts[0].Value
}
