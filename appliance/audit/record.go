// Package audit keeps what a site did as evidence: a record for each planned move, drain,
// evacuation, real failover and drill, with what was measured on the station bus.
//
//	record.go     what a record says
//	envelope.go   signed by the hosts (DSSE), as an in-toto statement
//	store.go      append-only, bounded folder of them
//	verify.go     offline: signatures, and that none is missing
//	page.go       a page for an auditor
//
// Each host numbers its own records, and each record has the hash of the one before. So a
// record that is missing shows, and so does one that was changed.
package audit

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Version of the format, apart from the release.
const Version = 1

// MaxBytes bounds an encoded record; see also Store.
const MaxBytes = 128 << 10

// MaxNote bounds what a person appends, in bytes.
const MaxNote = 4096

// Kind of a record.
type Kind string

// Kinds.
const (
	Move       Kind = "move"       // a planned move that somebody ordered
	Drain      Kind = "drain"      // a host was emptied for maintenance
	Evacuation Kind = "evacuation" // a guest was moved off a host whose health was failing
	Failover   Kind = "failover"   // a guest was started anew, since its copy was lost
	Drill      Kind = "drill"
	Note       Kind = "note" // a person's words about another record
)

// Record of one thing that happened. Times are in milliseconds since 1970, by the clock of
// the host that wrote the record.
type Record struct {
	Version int `json:"version"`
	// ID is Chain, "-" and Number, which counts from 1. Previous is the digest (Envelope.Digest)
	// of the record before it, "" for the first one.
	ID       string `json:"id"`
	Chain    string `json:"chain"`
	Number   int    `json:"number"`
	Previous string `json:"previous,omitempty"`

	Site    string `json:"site"`
	Writer  string `json:"writer"` // the host that wrote it
	Kind    Kind   `json:"kind"`
	BeganMs int64  `json:"began_ms"`
	EndedMs int64  `json:"ended_ms"`
	Text    string `json:"text"` // what happened, in a sentence
	// Event in the site's log that the record is of; no two records are of the same.
	Event string `json:"event,omitempty"`
	// Drill that it is of: kind and target.
	Drill string `json:"drill,omitempty"`
	// About is the record that a note is about.
	About       string `json:"about,omitempty"`
	RequestedBy User   `json:"requested_by"`
	// ApprovedBy is the second person, where the site demands one.
	ApprovedBy *User `json:"approved_by,omitempty"`
	// Cause of the move or start: see plan.Cause. Reason is free text.
	Cause  string `json:"cause,omitempty"`
	Reason string `json:"reason,omitempty"`

	// Claim that was tested, and the limits that were fixed before the beginning.
	Claim  string  `json:"claim,omitempty"`
	Limits []Limit `json:"limits,omitempty"`

	Hosts    []Host        `json:"hosts,omitempty"`
	Before   []Place       `json:"before,omitempty"`
	Steps    []Step        `json:"steps,omitempty"`
	Measured []Measurement `json:"measured,omitempty"`
	// Figures are a move's own, as its source's gateway measured them.
	Figures json.RawMessage `json:"figures,omitempty"`
	After   []Place         `json:"after,omitempty"`

	// Outcome: of a move its own (moved, rolled-back, refused, failed); of a failover restored or
	// lost; of a drill passed, failed, aborted or refused. Why it was no better.
	Outcome       string `json:"outcome,omitempty"`
	OutcomeReason string `json:"outcome_reason,omitempty"`
}

// User who ordered something, or a host that decided it.
type User struct {
	Name string `json:"name,omitempty"`
	Role string `json:"role,omitempty"`
}

// Limit on something that is measured.
type Limit struct {
	Metric string  `json:"metric"`          // Silence, Copies, or in words
	Guest  string  `json:"guest,omitempty"` // of which guest
	Max    float64 `json:"max"`
	Unit   string  `json:"unit,omitempty"`
	// Measured is null when nobody could measure it; By is the host that did.
	Measured *float64 `json:"measured"`
	By       string   `json:"by,omitempty"`
}

// Limits that are measured on the station bus, see Measurement.
const (
	Blackout  = "blackout"  // in ms
	Instances = "instances" // at the same moment
)

// OnBus are the limits that hold for a guest whatever happens, and that on its silence.
func OnBus(guest string, silenceMs int) []Limit {
	return []Limit{{Metric: Blackout, Guest: guest, Max: float64(silenceMs), Unit: "ms"}, {Metric: Instances, Guest: guest, Max: 1}}
}

// Fill in what the hosts measured on the station bus. The word of a host that is not under
// test comes first; two copies are told by hosts that have, or had, one of them.
func (l *Limit) Fill(hosts []Host, measured []Measurement) {
	set := func(value float64, by string) { l.Measured, l.By = &value, by }
	independent := false
	for _, m := range measured {
		tested := slices.ContainsFunc(hosts, func(h Host) bool { return h.Name == m.Host && h.UnderTest })
		switch {
		case m.Guest != l.Guest:
		case l.Metric == Blackout && m.BlackoutMs != nil && (l.Measured == nil || !tested && !independent):
			set(*m.BlackoutMs, m.Host)
			independent = !tested
		case l.Metric == Instances && m.Instances > 0 && (l.Measured == nil || float64(m.Instances) > *l.Measured):
			set(float64(m.Instances), m.Host)
		}
	}
}

// Founded tells whether the record has the measurement that the limit's value is taken from.
func (r Record) Founded(l Limit) bool {
	return l.Measured == nil || slices.ContainsFunc(r.Measured, func(m Measurement) bool {
		switch {
		case m.Host != l.By || m.Guest != l.Guest:
			return false
		case l.Metric == Blackout:
			return m.BlackoutMs != nil && *m.BlackoutMs == *l.Measured
		}
		return l.Metric == Instances && float64(m.Instances) == *l.Measured
	})
}

// Kept tells whether it was measured and is not exceeded.
func (l Limit) Kept() bool { return l.Measured != nil && *l.Measured <= l.Max }

func (l Limit) String() string {
	measured := "not measured"
	if l.Measured != nil {
		measured = number(*l.Measured) + " " + l.Unit
	}
	what := l.Metric
	if l.Guest != "" {
		what += " of guest " + l.Guest
	}
	return strings.TrimSpace(fmt.Sprintf("%s: %s, at most %s %s", what, strings.TrimSpace(measured), number(l.Max), l.Unit))
}

func number(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }

// Host of the site as it was when the record was written.
type Host struct {
	Name string `json:"name"`
	// Release and the SHA-256 of its program and of its site file; "" when it did not answer.
	Release  string `json:"release,omitempty"`
	Program  string `json:"program_sha256,omitempty"`
	SiteFile string `json:"site_file_sha256,omitempty"`
	// UnderTest: what happened involved the host, so that its measurements count less.
	UnderTest bool `json:"under_test,omitempty"`
}

// Place of a guest.
type Place struct {
	Guest string `json:"guest"`
	Host  string `json:"host"` // "" for none
}

// Step of what happened.
type Step struct {
	AtMs int64  `json:"at_ms"`
	Text string `json:"text"`
}

// Measurement of a guest on the station bus, by one host.
type Measurement struct {
	Host  string `json:"host"`
	Guest string `json:"guest"`
	// Frames of the guest that the host heard in the time that the record is of.
	Frames int `json:"frames"`
	// GapMs is the longest time between two of them, IntervalMs the usual one. BlackoutMs is the
	// difference; null when the guest sends too seldom to tell.
	GapMs      float64  `json:"gap_ms"`
	IntervalMs float64  `json:"interval_ms"`
	BlackoutMs *float64 `json:"blackout_ms"`
	// LastFrameMs since the last frame, when it was measured.
	LastFrameMs float64 `json:"last_frame_ms"`
	// Instances that were heard at the same moment, at most: 2 also stands for more. A host tells its
	// own copy from those of others, and not these from one another: 0 when it had none.
	Instances int `json:"instances"`
	// LostGOOSE frames and LostSV samples: the guest has numbered them, and the host did not hear them.
	LostGOOSE int `json:"lost_goose"`
	LostSV    int `json:"lost_sv"`
}

// Broken lists the limits that were not kept, those that nobody measured among them.
func (r Record) Broken() (list []string) {
	for _, l := range r.Limits {
		if !l.Kept() {
			list = append(list, l.String())
		}
	}
	return list
}

// chainName is a host's name and four characters, made when the chain began.
var chainName = regexp.MustCompile(`^[a-z0-9-]{1,32}-[a-z2-7]{4}$`)

// ValidID tells whether it can be the name of a record, and of a file.
func ValidID(id string) bool {
	_, _, ok := splitID(id)
	return ok
}

func splitID(id string) (chain string, n int, ok bool) {
	for i := len(id) - 1; i > 0; i-- {
		if id[i] != '-' {
			continue
		}
		n, err := strconv.Atoi(id[i+1:])
		return id[:i], n, err == nil && n > 0 && strconv.Itoa(n) == id[i+1:] && chainName.MatchString(id[:i])
	}
	return "", 0, false
}

func idOf(chain string, n int) string { return chain + "-" + strconv.Itoa(n) }

// check what every reader relies on.
func (r Record) check() error {
	switch {
	case r.Version < 1 || r.Version > Version:
		return fmt.Errorf("version %d, this release understands 1 to %d", r.Version, Version)
	case !ValidID(r.ID):
		return fmt.Errorf("%.80q is not the name of a record", r.ID)
	case r.ID != idOf(r.Chain, r.Number):
		return fmt.Errorf("record %s says that it is number %d of %.80q", r.ID, r.Number, r.Chain)
	case r.Chain[:len(r.Chain)-5] != r.Writer:
		return fmt.Errorf("record %s says that host %.80q wrote it", r.ID, r.Writer)
	case r.Kind == Note && !ValidID(r.About):
		return errors.New("a note about no record")
	}
	return nil
}
