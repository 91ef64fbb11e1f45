package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Numbers gives each host, guest and stream a number from 1 to 99999, which IEC 61850 uses as its instance number and
// SNMP as its index. The cluster adds an entry with the next number for each new name, and keeps the entry when the
// name is removed. So a number never shifts, and a guest that returns gets its old number. A file needs no entries;
// an entry in a file replaces the cluster's entry. A rollback does not change the numbers.
type Numbers struct {
	// Hosts maps the hosts' names to their numbers. Default: the cluster's entries.
	Hosts map[string]int `yaml:"hosts"`
	// Guests maps the guests' names to their numbers. Default: the cluster's entries.
	Guests map[string]int `yaml:"guests"`
	// Streams maps streams, written as "GUEST goose GOCBREF" or "GUEST sv SVID", to their numbers. Default: the
	// cluster's entries.
	Streams map[string]int `yaml:"streams"`
}

const (
	maxNumber = 99999
	// maxRetired is the most entries of each kind that are kept for removed names. The lowest numbers are dropped, so
	// no number is given out twice.
	maxRetired = 64
)

// Stream returns the number of a guest's stream, or 0. kind is goose or sv.
func (n Numbers) Stream(guest, kind, ref string) int { return n.Streams[streamKey(guest, kind, ref)] }

func streamKey(guest, kind, ref string) string { return guest + " " + kind + " " + ref }

// numberTable is one map of Numbers, with the names that need an entry.
type numberTable struct {
	field   string
	entries *map[string]int
	names   []string
}

func (s *Site) numberTables() []numberTable {
	var guests, streams []string
	for _, g := range s.Guests {
		guests = append(guests, g.Name)
		for _, stream := range g.Streams {
			if stream.GOOSE != "" {
				streams = append(streams, streamKey(g.Name, "goose", stream.GOOSE))
			} else if stream.SV != "" {
				streams = append(streams, streamKey(g.Name, "sv", stream.SV))
			}
		}
	}
	return []numberTable{
		{"hosts", &s.Numbers.Hosts, s.HostNames()},
		{"guests", &s.Numbers.Guests, guests},
		{"streams", &s.Numbers.Streams, streams},
	}
}

// Numbered returns s with a number for each host, guest and stream. old is the configuration that s replaces.
func (s Site) Numbered(old Site) Site {
	before := old.numberTables()
	for i, t := range s.numberTables() {
		*t.entries = t.merge(*before[i].entries)
	}
	return s
}

func (t numberTable) merge(old map[string]int) map[string]int {
	merged, taken, highest := map[string]int{}, map[int]bool{}, 0
	for _, source := range []map[string]int{*t.entries, old} {
		for name, n := range source {
			if merged[name] == 0 && !taken[n] {
				merged[name], taken[n] = n, true
			}
			highest = max(highest, n)
		}
	}
	retired := maps.Clone(merged)
	for _, name := range slices.Sorted(slices.Values(t.names)) {
		delete(retired, name)
		if merged[name] == 0 {
			highest++
			merged[name] = highest
		}
	}
	for _, name := range byNumber(retired)[:max(0, len(retired)-maxRetired)] {
		delete(merged, name)
	}
	return merged
}

func byNumber(entries map[string]int) []string {
	return slices.SortedFunc(maps.Keys(entries), func(a, b string) int {
		return cmp.Or(entries[a]-entries[b], strings.Compare(a, b))
	})
}

// DiffNumbers returns the numbers that change if to replaces from, and the numbers that to reserves for absent names.
// It omits the numbers of new hosts, guests and streams.
func DiffNumbers(from, to Site) (changes []Change) {
	to = to.Numbered(from)
	before := from.numberTables()
	for i, t := range to.numberTables() {
		for _, name := range byNumber(*t.entries) {
			c := Change{Field: "numbers." + t.field + "." + name, New: strconv.Itoa((*t.entries)[name])}
			if was := (*before[i].entries)[name]; was != 0 {
				c.Old = strconv.Itoa(was)
			}
			if c.Old != c.New && (c.Old != "" || !slices.Contains(t.names, name)) {
				changes = append(changes, c)
			}
		}
	}
	return changes
}

// NumbersYAML returns the section numbers in canonical form.
func (s Site) NumbersYAML() string {
	var b strings.Builder
	for _, t := range s.numberTables() {
		if len(*t.entries) > 0 {
			fmt.Fprintf(&b, "  %s:\n", t.field)
		}
		for _, name := range byNumber(*t.entries) {
			fmt.Fprintf(&b, "    %+q: %d\n", name, (*t.entries)[name])
		}
	}
	if b.Len() == 0 {
		return ""
	}
	return "numbers:\n" + b.String()
}

func (c *checker) numbers(s Site) {
	for _, t := range s.numberTables() {
		seen := map[string]string{}
		for _, name := range byNumber(*t.entries) {
			at, n := "$.numbers."+t.field+"."+name, (*t.entries)[name]
			c.must(len(name) <= maxPath, "$.numbers."+t.field, "a name of %d bytes, at most %d", len(name), maxPath)
			c.between(at, n, 1, maxNumber)
			c.unique(at, "number", strconv.Itoa(n), seen)
		}
	}
}
