package compat

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// Pair is what was tried: one direction, since the way back loads another QEMU's state.
type Pair struct {
	From    string `json:"from"`    // version of the QEMU that the guest runs under
	To      string `json:"to"`      // version that it goes to
	Machine string `json:"machine"` // type, with its version
	Accel   string `json:"accel"`   // kvm or tcg: each has a CPU's state of its own
}

// Record of a trial.
type Record struct {
	Pair
	Moves   int       `json:"moves"` // that went well, one after the other
	Failed  string    `json:"failed,omitempty"`
	At      time.Time `json:"at"`
	Release string    `json:"release"` // of Bumpless
}

// valid is a record of something that can be tried.
func (r Record) valid() bool {
	return Comparable(r.From, r.To) && Versioned(r.Machine) && (r.Accel == "kvm" || r.Accel == "tcg") && (r.Moves > 0 || r.Failed != "") && len(r.Failed) <= maxFailed
}

// maxFailed is the longest text of a failure, in bytes.
const maxFailed = 1000

// Newest record of a pair: a pair that went well once, and then failed, has failed.
func Newest(records []Record, p Pair) (newest Record, tried bool) {
	for _, r := range records {
		if r.Pair == p && (!tried || r.At.After(newest.At)) {
			newest, tried = r, true
		}
	}
	return newest, tried
}

// Tested tells whether moves of that pair went well.
func Tested(records []Record, p Pair) bool {
	r, tried := Newest(records, p)
	return tried && r.Failed == ""
}

var version = regexp.MustCompile(`^(\d{1,4}\.\d{1,4})\.\d{1,4}$`)

// Comparable tells whether two versions differ in their point release at most. Others are not
// tried: a new minor version changes too much for a small guest to show it.
func Comparable(a, b string) bool {
	m, n := version.FindStringSubmatch(a), version.FindStringSubmatch(b)
	return m != nil && n != nil && m[1] == n[1]
}

var versioned = regexp.MustCompile(`^[a-z0-9-]{1,40}-\d{1,4}\.\d{1,4}$`)

// Versioned tells whether a machine type names its version, as pc-q35-10.0 does. One that does
// not, as q35, may be another machine under another QEMU.
func Versioned(machine string) bool { return versioned.MatchString(machine) }

// Command that tries a machine type with the QEMU whose program is named.
func Command(machine string) string {
	return "bumpless qemu test --machine " + machine + " PROGRAM"
}

// merge lists to one with the newest record of each pair.
func merge(lists ...[]Record) (list []Record) {
	all := slices.Concat(lists...)
	for _, r := range all {
		if _, there := Newest(list, r.Pair); !there {
			newest, _ := Newest(all, r.Pair)
			list = append(list, newest)
		}
	}
	slices.SortFunc(list, func(a, b Record) int { return strings.Compare(a.text(), b.text()) })
	return list
}

func (p Pair) text() string { return strings.Join([]string{p.Machine, p.Accel, p.From, p.To}, " ") }
