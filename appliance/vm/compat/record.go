package compat

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// Pair identifies what a compatibility test covers: a source and a destination QEMU version, a machine type and an
// accelerator. The reverse direction is a different Pair and needs its own test.
type Pair struct {
	From    string `json:"from"`    // QEMU version on the source
	To      string `json:"to"`      // QEMU version on the destination
	Machine string `json:"machine"` // versioned machine type
	Accel   string `json:"accel"`   // kvm or tcg, whose CPU state differs
}

// Record is the result of moving a test guest from one QEMU version to another.
type Record struct {
	Pair
	Moves   int       `json:"moves"` // number of consecutive successful moves
	Failed  string    `json:"failed,omitempty"`
	At      time.Time `json:"at"`
	Release string    `json:"release"` // Bumpless release that ran the test
}

// valid reports whether r has a test result and names QEMU versions and a machine type that can be tested.
func (r Record) valid() bool {
	return Comparable(r.From, r.To) && Versioned(r.Machine) && (r.Accel == "kvm" || r.Accel == "tcg") &&
		(r.Moves > 0 || r.Failed != "") && len(r.Failed) <= maxFailed
}

// maxFailed is the maximum length of Record.Failed, in bytes.
const maxFailed = 1000

// Newest returns the most recent record for p, and whether there is one. A later failure overrides an earlier success.
func Newest(records []Record, p Pair) (newest Record, tried bool) {
	for _, r := range records {
		if r.Pair == p && (!tried || r.At.After(newest.At)) {
			newest, tried = r, true
		}
	}
	return newest, tried
}

// Tested reports whether the most recent test of p succeeded.
func Tested(records []Record, p Pair) bool {
	r, tried := Newest(records, p)
	return tried && r.Failed == ""
}

var version = regexp.MustCompile(`^(\d{1,4}\.\d{1,4})\.\d{1,4}$`)

// Comparable reports whether two QEMU versions differ at most in their third number, like 10.0.2 and 10.0.13. Moves
// between other versions are never tested, because they differ in more than a small test guest can exercise.
func Comparable(a, b string) bool {
	m, n := version.FindStringSubmatch(a), version.FindStringSubmatch(b)
	return m != nil && n != nil && m[1] == n[1]
}

var versioned = regexp.MustCompile(`^[a-z0-9-]{1,40}-\d{1,4}\.\d{1,4}$`)

// Versioned reports whether a machine type includes a version, as pc-q35-10.0 does. An alias such as q35 can mean
// different hardware in different QEMU versions.
func Versioned(machine string) bool { return versioned.MatchString(machine) }

// Command returns the command line that tests the machine type against another QEMU program.
func Command(machine string) string {
	return "bumpless qemu test --machine " + machine + " PROGRAM"
}

// merge combines lists of compatibility records into one sorted list. If a combination was tested more than once, it
// keeps only the newest record.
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
