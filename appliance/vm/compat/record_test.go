package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func pair(from, to string) Pair {
	return Pair{From: from, To: to, Machine: "pc-q35-10.0", Accel: "kvm"}
}

func TestRecordMatchesOnlyItsPair(t *testing.T) {
	records := []Record{{Pair: pair("10.0.2", "10.0.13"), Moves: 3}}
	other, emulated := pair("10.0.2", "10.0.13"), pair("10.0.2", "10.0.13")
	other.Machine, emulated.Accel = "pc-i440fx-10.0", "tcg"
	for p, want := range map[Pair]bool{pair("10.0.2", "10.0.13"): true, pair("10.0.13", "10.0.2"): false, other: false,
		emulated: false} {
		if got := Tested(records, p); got != want {
			t.Errorf("Tested(%+v) = %v; want %v", p, got, want)
		}
	}
}

func TestNewestRecordWins(t *testing.T) {
	p, day := pair("10.0.2", "10.0.13"), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	well := Record{Pair: p, Moves: 3, At: day}
	failed := Record{Pair: p, Failed: "it does not answer", At: day.Add(time.Hour)}
	again := Record{Pair: p, Moves: 3, At: day.Add(2 * time.Hour)}
	for _, c := range []struct {
		records []Record
		want    bool
	}{{[]Record{well}, true}, {[]Record{well, failed}, false}, {[]Record{failed, well}, false},
		{[]Record{failed, again, well}, true}} {
		if got := Tested(c.records, p); got != c.want {
			t.Errorf("Tested(%+v) = %v; want %v", c.records, got, c.want)
		}
		if list := merge(c.records); len(list) != 1 || Tested(list, p) != c.want {
			t.Errorf("merge(%+v) = %+v; want the newest", c.records, list)
		}
	}
}

func TestOnlyPointReleasesAreCompared(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want bool
	}{{"10.0.2", "10.0.13", true}, {"10.0.2", "10.1.2", false}, {"10.0.2", "11.0.2", false}, {"10.0.2", "10.0", false},
		{"", "", false}} {
		if got := Comparable(c.a, c.b); got != c.want {
			t.Errorf("Comparable(%s, %s) = %v; want %v", c.a, c.b, got, c.want)
		}
	}
	for machine, want := range map[string]bool{
		"pc-q35-10.0":   true,
		"pc-i440fx-9.2": true,
		"q35":           false,
		"pc":            false,
		"microvm":       false,
	} {
		if got := Versioned(machine); got != want {
			t.Errorf("Versioned(%s) = %v; want %v", machine, got, want)
		}
	}
}

func TestAddReplacesOlderRecords(t *testing.T) {
	path := filepath.Join(t.TempDir(), "records.json")
	there, back := pair("10.0.2", "10.0.13"), pair("10.0.13", "10.0.2")
	for _, fresh := range [][]Record{{{Pair: there, Moves: 1}}, {{Pair: there, Moves: 3}, {Pair: back, Moves: 3}}} {
		if err := Add(path, fresh); err != nil {
			t.Fatal(err)
		}
	}
	list, err := read(path)
	if err != nil || len(list) != 2 || list[0].Moves != 3 || list[1].Moves != 3 {
		t.Errorf("the file has %+v, %v; want both directions, with 3 moves each", list, err)
	}
	known, err := Known(path)
	if err != nil || !Tested(known, there) {
		t.Errorf("Known() = %+v, %v; want the file's records among them", known, err)
	}
}

func TestLearnStoresOnlyNewRecords(t *testing.T) {
	path := filepath.Join(t.TempDir(), "records.json")
	there, back := pair("10.0.2", "10.0.13"), pair("10.0.13", "10.0.2")
	if err := Add(path, []Record{{Pair: there, Moves: 3}}); err != nil {
		t.Fatal(err)
	}
	failed := Record{Pair: there, Failed: "it does not answer", At: time.Now()}
	if err := Learn(path, []Record{{Pair: there, Moves: 1}, {Pair: back, Moves: 1},
		{Pair: pair("10.0.2", "11.0.0"), Moves: 1}}); err != nil {
		t.Fatal(err)
	}
	list, err := read(path)
	if err != nil || len(list) != 2 || !Tested(list, back) || list[1].Moves != 3 {
		t.Errorf("the file has %+v, %v; want the host's own record, and the received record for the reverse direction",
			list, err)
	}
	if err := Learn(path, []Record{failed}); err != nil {
		t.Fatal(err)
	}
	if list, err := read(path); err != nil || Tested(list, there) {
		t.Errorf("the file has %+v, %v; want the newer record, which is a failure", list, err)
	}
}

func TestDamagedFileIsReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "records.json")
	if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Known(path); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("Known() of a damaged file = %v; want an error that names it", err)
	}
	if err := Add(path, []Record{{Pair: pair("10.0.2", "10.0.13"), Moves: 1}}); err != nil {
		t.Fatal(err)
	}
	if list, err := read(path); err != nil || len(list) != 1 {
		t.Errorf("the file has %v, %v afterwards; want the new record", list, err)
	}
}

func TestThePublishedRecordsCanBeRead(t *testing.T) {
	if _, err := Published(); err != nil {
		t.Error(err)
	}
}

func TestInvalidRecordsAreRejected(t *testing.T) {
	for _, text := range []string{
		`{"version": 2}`, `{"version": 1, "more": 1}`,
		`{"version": 1, "records": [{"from": "10.0.2", "to": "10.1.2", "machine": "pc-q35-10.0", "accel": "kvm", "moves": 1}]}`,
		`{"version": 1, "records": [{"from": "10.0.2", "to": "10.0.3", "machine": "q35", "accel": "kvm", "moves": 1}]}`,
		`{"version": 1, "records": [{"from": "10.0.2", "to": "10.0.3", "machine": "pc-q35-10.0", "accel": "kvm", "moves": 0}]}`,
	} {
		if list, err := Parse([]byte(text)); err == nil {
			t.Errorf("Parse(%s) = %v; want an error", text, list)
		}
	}
}

// FuzzParse checks that Parse never panics, and accepts only records whose two QEMU versions differ in nothing but the
// point release.
func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"version": 1, "records": [{"from": "10.0.2", "to": "10.0.13", "machine": "pc-q35-10.0", "accel": "kvm", "moves": 3, "at": "2026-01-02T03:04:05Z", "release": "1"}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		list, err := Parse(b)
		for _, r := range list {
			if err != nil || !Comparable(r.From, r.To) {
				t.Errorf("Parse() = %+v, %v", r, err)
			}
		}
	})
}
