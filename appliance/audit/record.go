// Package audit stores signed evidence of what a site did. There is one record for each planned move, drain,
// evacuation, failover and drill, including the measurements from the station bus.
//
//	record.go     the content of a record
//	envelope.go   the signed form of a record (an in-toto statement in a DSSE envelope)
//	store.go      an append-only directory of records with a size limit
//	verify.go     offline verification of signatures and completeness
//	page.go       an HTML report for auditors
//
// Each host numbers its records and includes the hash of the previous record in each one. These hash chains reveal
// missing and modified records.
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

// Version is the version of the record format. It is independent of the release version.
const Version = 1

// MaxBytes is the maximum size of an encoded record. Store has further limits.
const MaxBytes = 128 << 10

// MaxNote is the maximum length in bytes of a note that a user adds to a record.
const MaxNote = 4096

// Kind is the type of event that a record describes.
type Kind string

// The kinds of record.
const (
	Move       Kind = "move"       // a user requested a move
	Drain      Kind = "drain"      // a host was emptied for maintenance
	Evacuation Kind = "evacuation" // a guest was moved off a host whose health was failing
	Failover   Kind = "failover"   // a guest was restarted because its instance was lost
	Drill      Kind = "drill"
	Note       Kind = "note" // a user's comment on another record
)

// Record describes one event, such as a move or a failover. Times are Unix times in milliseconds, taken from the
// clock of the host that wrote the record.
type Record struct {
	Version int `json:"version"`
	// ID is Chain and Number joined by "-". Number starts at 1. Previous is the Envelope.Digest of the previous
	// record in the chain, or "" for the first record.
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
	// Event identifies the cluster event that the record describes. Each event has at most one record.
	Event string `json:"event,omitempty"`
	// Drill is the kind and target of the drill that the record describes.
	Drill string `json:"drill,omitempty"`
	// About is the ID of the record that a note refers to.
	About       string `json:"about,omitempty"`
	RequestedBy User   `json:"requested_by"`
	// ApprovedBy is the second user who approved the request, if the site requires approval.
	ApprovedBy *User `json:"approved_by,omitempty"`
	// Cause is the plan.Cause of the move or start. Reason is free text.
	Cause  string `json:"cause,omitempty"`
	Reason string `json:"reason,omitempty"`

	// Claim is the promise that was tested. Limits are its pass criteria, which were set before the test began.
	Claim  string  `json:"claim,omitempty"`
	Limits []Limit `json:"limits,omitempty"`

	Hosts    []Host        `json:"hosts,omitempty"`
	Before   []Place       `json:"before,omitempty"`
	Steps    []Step        `json:"steps,omitempty"`
	Measured []Measurement `json:"measured,omitempty"`
	// Figures are the statistics of a move, as measured by the gateway on the source host.
	Figures json.RawMessage `json:"figures,omitempty"`
	After   []Place         `json:"after,omitempty"`

	// Outcome is moved, rolled-back, refused, cancelled or failed for a move; restored or lost for a failover; and
	// passed, failed, aborted or refused for a drill. OutcomeReason explains an unsuccessful outcome.
	Outcome       string `json:"outcome,omitempty"`
	OutcomeReason string `json:"outcome_reason,omitempty"`
}

// User is the user who requested an operation, or the host that started it automatically.
type User struct {
	Name string `json:"name,omitempty"`
	Role string `json:"role,omitempty"`
}

// Limit is an upper bound on a metric, together with the measured value.
type Limit struct {
	Metric string  `json:"metric"`          // Blackout, Instances or free text
	Guest  string  `json:"guest,omitempty"` // the guest that the limit applies to
	Max    float64 `json:"max"`
	Unit   string  `json:"unit,omitempty"`
	// Measured is nil if no host could measure the metric. By is the host that measured it.
	Measured *float64 `json:"measured"`
	By       string   `json:"by,omitempty"`
}

// The metrics that are measured on the station bus; see Measurement.
const (
	Blackout  = "blackout"  // time in ms for which the guest sent no frames
	Instances = "instances" // number of instances of the guest that were sending at the same time
)

// OnBus returns the station bus limits of a guest: a blackout of at most blackoutMs, and at most one instance.
func OnBus(guest string, blackoutMs int) []Limit {
	return []Limit{
		{Metric: Blackout, Guest: guest, Max: float64(blackoutMs), Unit: "ms"},
		{Metric: Instances, Guest: guest, Max: 1},
	}
}

// Fill sets l.Measured and l.By from the hosts' measurements. For a blackout, it prefers a host that is not under
// test. For instances, it takes the highest count; only a host that has or had an instance can detect a second one.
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

// SupportsLimit reports whether the record contains the measurement that the limit's value was taken from.
func (r Record) SupportsLimit(l Limit) bool {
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

// Kept reports whether the metric was measured and stayed within the limit.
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
	return strings.TrimSpace(fmt.Sprintf("%s: %s, at most %s %s", what, strings.TrimSpace(measured), number(l.Max),
		l.Unit))
}

func number(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }

// Host describes a host at the time the record was written.
type Host struct {
	Name string `json:"name"`
	// Release is the host's version. Program and SiteFile are the SHA-256 hashes of its binary and its
	// configuration. All three are empty if the host was unreachable.
	Release  string `json:"release,omitempty"`
	Program  string `json:"program_sha256,omitempty"`
	SiteFile string `json:"site_file_sha256,omitempty"`
	// UnderTest is true if the event involved this host. Measurements from other hosts are then preferred.
	UnderTest bool `json:"under_test,omitempty"`
}

// Place names the host that a guest runs on.
type Place struct {
	Guest string `json:"guest"`
	Host  string `json:"host"` // empty if the guest is not running
}

// Step is one entry in the timeline of a record.
type Step struct {
	AtMs int64  `json:"at_ms"`
	Text string `json:"text"`
}

// Measurement is what one host observed of a guest's traffic on the station bus.
type Measurement struct {
	Host  string `json:"host"`
	Guest string `json:"guest"`
	// Frames is the number of frames received from the guest during the recorded period.
	Frames int `json:"frames"`
	// GapMs is the longest time between two frames, and IntervalMs is the usual time. BlackoutMs is their
	// difference, or nil if the guest sends too rarely for a measurement.
	GapMs      float64  `json:"gap_ms"`
	IntervalMs float64  `json:"interval_ms"`
	BlackoutMs *float64 `json:"blackout_ms"`
	// LastFrameMs is the age of the guest's last frame at the time of the measurement.
	LastFrameMs float64 `json:"last_frame_ms"`
	// Instances is the highest number of instances that were sending at the same time; 2 means two or more. A host
	// can only distinguish its own instance from remote ones, so the value is 0 if the host had no instance.
	Instances int `json:"instances"`
	// LostGOOSE and LostSV count the GOOSE frames and SV samples that are missing from the guest's sequence numbers.
	LostGOOSE int `json:"lost_goose"`
	LostSV    int `json:"lost_sv"`
}

// Broken returns a description of each limit that was exceeded or not measured.
func (r Record) Broken() (list []string) {
	for _, l := range r.Limits {
		if !l.Kept() {
			list = append(list, l.String())
		}
	}
	return list
}

// chainName matches the name of a chain: a host name and four random characters.
var chainName = regexp.MustCompile(`^[a-z0-9-]{1,32}-[a-z2-7]{4}$`)

// ValidID reports whether id is a well-formed record ID. A valid ID is safe to use as a file name.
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

// check validates the fields that all readers of a record rely on.
func (r Record) check() error {
	switch {
	case r.Version < 1 || r.Version > Version:
		return fmt.Errorf("version %d, this release understands 1 to %d", r.Version, Version)
	case !ValidID(r.ID):
		return fmt.Errorf("%.80q is not a valid record ID", r.ID)
	case r.ID != idOf(r.Chain, r.Number):
		return fmt.Errorf("record ID %s does not match number %d of chain %.80q", r.ID, r.Number, r.Chain)
	case r.Chain[:len(r.Chain)-5] != r.Writer:
		return fmt.Errorf("record ID %s does not match its writer, host %.80q", r.ID, r.Writer)
	case r.Kind == Note && !ValidID(r.About):
		return errors.New("the note does not refer to a valid record ID")
	}
	return nil
}
