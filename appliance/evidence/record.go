// Package evidence stores signed evidence of what a site did. There is one record for each planned move, drain,
// evacuation, failover, start without a quorum and drill, including the measurements from the station bus.
//
//	record.go     the content of a record
//	verdict.go    the limits, and the one function that computes a verdict
//	acceptance.go the checks of an acceptance report
//	envelope.go   the signed form of a record (an in-toto statement in a DSSE envelope)
//	store.go      an append-only directory of records with a size limit
//	verify.go     offline verification of signatures and completeness
//	page.go       an HTML report for auditors
//
// Each host numbers its records and includes the hash of the previous record in each one. These hash chains reveal
// missing and modified records.
package evidence

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"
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
	Forced     Kind = "forced" // an ENGINEER interrupted a guest although no partner was able to trip
	Start      Kind = "start"  // a host started a guest without a quorum
	Note       Kind = "note"   // a user's comment on another record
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
	// Override is set if a user passed --force to skip the check that a redundant partner can take over from the guest.
	Override *Override `json:"override,omitempty"`
	// Cause is the plan.Cause of the move or start. Reason is free text.
	Cause  string `json:"cause,omitempty"`
	Reason string `json:"reason,omitempty"`

	// Claim is a sentence that states what the test was meant to prove. Limits are the pass criteria, which were set
	// before the test began.
	Claim  string  `json:"claim,omitempty"`
	Limits []Limit `json:"limits,omitempty"`

	Hosts    []Host        `json:"hosts,omitempty"`
	Before   []Place       `json:"before,omitempty"`
	Steps    []Step        `json:"steps,omitempty"`
	Measured []Measurement `json:"measured,omitempty"`
	// Stops has one entry for each planned move that the record covers.
	Stops []Stop `json:"stops,omitempty"`
	// Figures are the statistics of a move, as measured by the migrator on the source host.
	Figures json.RawMessage `json:"figures,omitempty"`
	After   []Place         `json:"after,omitempty"`
	// Backup is set in the record of an operation on a backup.
	Backup *BackupFacts `json:"backup,omitempty"`
	// Acceptance is set in an acceptance report.
	Acceptance *AcceptanceFacts `json:"acceptance,omitempty"`

	// Outcome is what happened: moved, rolled-back, refused, cancelled or failed for a move; emptied or taken-back
	// for a drain; restored, restarted or lost for a failover; and completed or aborted for a drill. OutcomeReason
	// explains an unsuccessful outcome.
	Outcome       string `json:"outcome,omitempty"`
	OutcomeReason string `json:"outcome_reason,omitempty"`
	// Verdict follows from the outcome, the limits and the measurements; see Evaluate. VerdictReason explains every
	// verdict except Passed.
	Verdict       Verdict `json:"verdict,omitempty"`
	VerdictReason string  `json:"verdict_reason,omitempty"`
}

// User is the user who requested an operation, or the host that started it automatically.
type User struct {
	Name string `json:"name,omitempty"`
	Role string `json:"role,omitempty"`
	// Via is the host that has authenticated the user, or "" for the record's writer.
	Via string `json:"via,omitempty"`
}

// Override records which user passed --force, and the problem that the check of the guest's redundant partners had
// found.
type Override struct {
	By   User   `json:"by"`
	Text string `json:"text"`
}

// Host describes a host at the time the record was written.
type Host struct {
	Name string `json:"name"`
	// Release is the host's version. Program and SiteFile are the SHA-256 hashes of its binary and its
	// configuration. All three are empty if the host was unreachable.
	Release  string `json:"release,omitempty"`
	Program  string `json:"program_sha256,omitempty"`
	SiteFile string `json:"site_file_sha256,omitempty"`
	// UnderTest is true if the event involved this host. Measurements from uninvolved hosts are preferred as evidence.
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

// Stop is the time from stopping a guest until it ran again, as measured by the migrator of one move.
type Stop struct {
	Guest string   `json:"guest"`
	Move  string   `json:"move"`
	Ms    *float64 `json:"ms"` // nil if the migrator has reported no figure
}

// StopOf returns the Stop of a move, given its statistics in the form of Record.Figures, which may be empty.
func StopOf(guest, move string, figures []byte) Stop {
	var f struct {
		StopMs *float64 `json:"stop_ms"`
	}
	if json.Unmarshal(figures, &f) != nil {
		f.StopMs = nil
	}
	return Stop{Guest: guest, Move: move, Ms: f.StopMs}
}

// Measurement is what one host observed of a guest's frames at its port to the station bus, during one period.
//
// Only the frames from the guest's first station bus port count. If the guest's definition names streams, only the
// frames of those streams count. Otherwise GOOSE and Sampled Values count, or IP and ARP if the guest has never sent
// either. Times are Unix times in microseconds, at which the kernel of the measuring host received a frame.
type Measurement struct {
	Host  string `json:"host"`
	Guest string `json:"guest"`
	// Problem is the reason why the host cannot measure the blackout, such as frames that it has missed.
	Problem string `json:"problem,omitempty"`
	// FromUs and ToUs are the start and the end of the measured period, as Unix times in microseconds. They are 0 if
	// the host does not listen for the guest's frames.
	FromUs int64 `json:"from_us"`
	ToUs   int64 `json:"to_us"`
	// Frames is the number of frames in the period.
	Frames int `json:"frames"`
	// GapMs is the longest gap between two consecutive frames of the guest that overlaps the measured period. GapFromUs
	// and GapToUs are the times of those two frames. If Ongoing is true, the guest stopped sending before the period
	// ended and has not resumed. GapMs is then the time since the guest's last frame, and GapToUs is 0.
	GapMs     float64 `json:"gap_ms"`
	GapFromUs int64   `json:"gap_from_us,omitempty"`
	GapToUs   int64   `json:"gap_to_us,omitempty"`
	Ongoing   bool    `json:"ongoing,omitempty"`
	// IntervalMs is the usual time between two frames. The guest may have stopped at any time between two frames, so its
	// blackout is between MinBlackoutMs and GapMs. MinBlackoutMs is GapMs minus IntervalMs, but at least 0. It is nil if
	// there is a Problem or the gap is Ongoing.
	IntervalMs    float64  `json:"interval_ms"`
	MinBlackoutMs *float64 `json:"min_blackout_ms"`
	// LastFrameMs is the age of the guest's last frame at the time of the measurement.
	LastFrameMs float64 `json:"last_frame_ms"`
	// Instances is the highest number of instances that were sending at the same time; 2 means two or more. A host
	// can only distinguish its own instance from remote ones, so the value is 0 if the host had no instance.
	Instances int `json:"instances"`
	// LostGOOSE and LostSV count the GOOSE frames and SV samples that are missing from the guest's sequence numbers.
	LostGOOSE int `json:"lost_goose"`
	LostSV    int `json:"lost_sv"`
}

// Measurable reports whether the host has either measured how long the guest sent no frames, or seen that the guest has
// not resumed sending.
func (m Measurement) Measurable() bool { return m.MinBlackoutMs != nil || m.Ongoing }

// SentWithin reports whether the host has received a frame of the guest in the last period d.
func (m Measurement) SentWithin(d time.Duration) bool {
	return m.Frames > 0 && m.LastFrameMs < float64(d.Microseconds())/1000
}

// String describes the measurement, without the names of the host and the guest.
func (m Measurement) String() string {
	at := func(us int64) string { return time.UnixMicro(us).UTC().Format("15:04:05.000000") }
	switch {
	case !m.Measurable():
		return fmt.Sprintf("%d frames; no blackout measured: %s", m.Frames, m.Problem)
	case m.Ongoing:
		return fmt.Sprintf("%d frames; none for %.1f ms, since %s UTC", m.Frames, m.GapMs, at(m.GapFromUs))
	}
	return fmt.Sprintf("%d frames; longest gap %.1f ms (%s to %s UTC), usual %.1f ms; lost: %d GOOSE, %d samples",
		m.Frames, m.GapMs, at(m.GapFromUs), at(m.GapToUs), m.IntervalMs, m.LostGOOSE, m.LostSV)
}

// chainName matches the name of a hash chain of records: the writing host's name and four random characters.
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

// Headline describes the record in one line, for a list.
func (r Record) Headline() string {
	what := r.Text
	if r.Outcome != "" {
		what += ": " + r.Outcome
	}
	if r.Kind == Note {
		what = "note about " + r.About + ": " + r.Text
	}
	return what
}

// Via returns the words that name the host on whose statement a user's name rests, or "" if the name shows that host.
func Via(user, host string) string {
	if host == "" || user == "root@"+host {
		return ""
	}
	return " via " + host
}
