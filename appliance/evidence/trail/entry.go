// Package trail keeps the audit trail of one host: who did what, when, from where, and with which result.
//
//	entry.go    an entry, its line on disk, and filters
//	trail.go    numbering, and the queue between callers and the disk
//	limit.go    the limits that keep a flood from filling the trail
//	files.go    the files, their capacity and their expiry
//	read.go     searching and verifying
//
// Entries are numbered from 1, and each contains the hash of its predecessor. Adding an entry never waits for the disk
// and never fails. No entry is deleted before it is Retention old, except in a trail from OpenRing.
package trail

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// Category is the kind of an entry. The categories follow IEC 62443-4-2, CR 2.8.
type Category string

// Categories of entries.
const (
	Access        Category = "access"        // a login, or a caller that was not admitted
	Command       Category = "command"       // a request, or a command of an appliance's console
	Backup        Category = "backup"        // a request to back up or restore
	Configuration Category = "configuration" // a change of the configuration
	System        Category = "system"        // something that a host did by itself
	Audit         Category = "audit"         // an event of the trail itself
	Alarm         Category = "alarm"         // a change of an alarm; these entries have a chain of their own
)

// Categories lists all categories.
var Categories = []Category{Access, Command, Backup, Configuration, System, Audit, Alarm}

// Result is the outcome of an action.
type Result string

// Results of actions.
const (
	Started   Result = "started"
	Done      Result = "done"
	Forwarded Result = "forwarded" // the host Via has submitted the command, and has the entry with its outcome
	Cancelled Result = "cancelled"
	Refused   Result = "refused"
	Failed    Result = "failed"
)

// Results lists all results.
var Results = []Result{Started, Done, Forwarded, Cancelled, Refused, Failed}

// Bad reports whether the action was refused or has failed.
func (r Result) Bad() bool { return r == Refused || r == Failed }

// Entry is one event.
type Entry struct {
	// Number is the position in the host's trail. It is 0 for repeats that are still being counted.
	Number uint64 `json:"number"`
	Host   string `json:"host"`
	// TimeMs is the host's wall clock, in milliseconds since 1970.
	TimeMs   int64    `json:"time_ms"`
	Category Category `json:"category"`
	// Action is the name of an endpoint, or of an event.
	Action string `json:"action"`
	Result Result `json:"result"`
	// User is empty for a caller that has not authenticated.
	User string `json:"user,omitempty"`
	Role string `json:"role,omitempty"`
	// Origin is a network address, or a local way in. Via is the host that has forwarded the request in User's name.
	Origin string `json:"origin,omitempty"`
	Via    string `json:"via,omitempty"`
	// Details holds the arguments that are not secret.
	Details map[string]string `json:"details,omitempty"`
	Changes []Change          `json:"changes,omitempty"`
	Error   string            `json:"error,omitempty"`
	// Data is the typed form of the event, in JSON, for the part of the daemon that has entered it.
	Data string `json:"data,omitempty"`
	// Count is set if the entry stands for several events. SinceMs is the time of the first, and the other fields
	// describe the last.
	Count   int   `json:"count,omitempty"`
	SinceMs int64 `json:"since_ms,omitempty"`
	// Abridged is true if the source had exceeded its allowance. Free text is then omitted, and the counted events can
	// differ in their details.
	Abridged bool `json:"abridged,omitempty"`
	// Previous is the hash of the preceding entry. Hash is the SHA-256 of this entry's JSON without that field.
	Previous string `json:"previous,omitempty"`
	Hash     string `json:"hash,omitempty"`
}

// Change is one changed field of a configuration.
type Change struct {
	Field string `json:"field"`
	Old   string `json:"old,omitempty"`
	New   string `json:"new,omitempty"`
}

func (c Change) size() int { return len(c.Field) + len(c.Old) + len(c.New) + 32 }

// Head identifies an entry, and through the chain all entries before it.
type Head struct {
	Number uint64 `json:"number"`
	Hash   string `json:"hash"`
}

// Limits of an entry, in bytes except for maxDetails. maxLine allows for JSON's escapes, which take up to 6 bytes.
const (
	maxName    = 128
	maxText    = 1024
	maxValue   = 4096
	maxData    = 16 << 10
	maxDetails = 16
	maxChanges = 4096 // further changes go into another entry
	maxLine    = 256 << 10
)

func clip(s string, limit int) string {
	if len(s) > limit {
		s = s[:limit] + "..."
	}
	return strings.ToValidUTF8(s, "?")
}

// bounded returns a copy of e within the limits. It returns several entries if the changes do not fit into one.
func (e Entry) bounded() (parts []Entry) {
	for _, s := range []*string{&e.Action, &e.User, &e.Role, &e.Origin, &e.Via} {
		*s = clip(*s, maxName)
	}
	e.Data = clip(e.Data, maxData)
	details, changes := e.Details, e.Changes
	e.Error, e.Details, e.Changes = clip(e.Error, maxText), map[string]string{}, nil
	for _, name := range slices.Sorted(maps.Keys(details)) {
		if details[name] != "" && len(e.Details) < maxDetails {
			e.Details[clip(name, maxName)] = clip(details[name], maxText)
		}
	}
	size := 0
	for _, c := range changes {
		c = Change{clip(c.Field, maxText), clip(c.Old, maxValue), clip(c.New, maxValue)}
		if size > 0 && size+c.size() > maxChanges {
			parts, e.Changes, size = append(parts, e), nil, 0
		}
		e.Changes, size = append(e.Changes, c), size+c.size()
	}
	return append(parts, e)
}

// address returns the origin without its port number, which differs for each connection.
func (e Entry) address() string {
	if a, err := netip.ParseAddrPort(e.Origin); err == nil {
		return a.Addr().String()
	}
	return e.Origin
}

func (e Entry) encode() []byte {
	b, _ := json.Marshal(e) // an Entry has only strings and numbers
	return b
}

// Line is an entry with the text that is stored and sent to syslog: the hash, a space, and the JSON that was hashed.
type Line struct {
	Entry
	Text []byte
}

func (l Line) head() Head { return Head{l.Number, l.Hash} }

func hashOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// seal makes e the successor of prev.
func seal(e Entry, prev Head) Line {
	e.Number, e.Previous, e.Hash = prev.Number+1, prev.Hash, ""
	b := e.encode()
	e.Hash = hashOf(b)
	return Line{e, append([]byte(e.Hash+" "), b...)}
}

var errAltered = errors.New("the line does not match its hash")

// parseLine decodes a line without its newline, and checks its hash.
func parseLine(text []byte) (l Line, err error) {
	hash, b, _ := bytes.Cut(text, []byte(" "))
	if len(text) > maxLine || hashOf(b) != string(hash) {
		return l, errAltered
	}
	err = json.Unmarshal(b, &l.Entry)
	l.Hash, l.Text = string(hash), text
	return l, err
}

// Filter selects entries. A zero field selects all.
type Filter struct {
	User     string   `json:"user,omitempty"`
	Guest    string   `json:"guest,omitempty"`
	Category Category `json:"category,omitempty"`
	// Action selects the actions that contain this text.
	Action  string `json:"action,omitempty"`
	Result  Result `json:"result,omitempty"`
	SinceMs int64  `json:"since_ms,omitempty"`
	UntilMs int64  `json:"until_ms,omitempty"`
}

func (f Filter) matches(e Entry) bool {
	changesGuest := func(c Change) bool { return strings.HasPrefix(c.Field, "guests["+f.Guest+"]") }
	return (f.User == "" || f.User == e.User) &&
		(f.Guest == "" || f.Guest == e.Details["guest"] || slices.ContainsFunc(e.Changes, changesGuest)) &&
		(f.Category == "" || f.Category == e.Category) &&
		strings.Contains(e.Action, f.Action) &&
		(f.Result == "" || f.Result == e.Result) &&
		(f.SinceMs == 0 || e.TimeMs >= f.SinceMs) &&
		(f.UntilMs == 0 || e.TimeMs <= f.UntilMs || e.SinceMs != 0 && e.SinceMs <= f.UntilMs)
}
