package trail

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/host/diskspace"
)

var root = Source{Name: "root", Trusted: true}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fill adds n different entries of about 1.3 kB, and writes them.
func fill(t *Trail, n int) {
	for range n {
		t.Add(Entry{Action: "fill", Result: Done, Details: map[string]string{
			"n": fmt.Sprint(t.last.Number), "reason": strings.Repeat("x", 1000),
		}}, root)
	}
	t.store()
}

func problems(t *testing.T, trail *Trail) []string {
	t.Helper()
	r, err := trail.Verify(t.Context())
	must(t, err)
	return r.Problems
}

func search(t *testing.T, trail *Trail, f Filter) (all []Entry) {
	t.Helper()
	for before := uint64(0); ; {
		p, err := trail.Search(t.Context(), f, before, 700)
		must(t, err)
		if all, before = append(all, p.Entries...), p.Before; before == 0 {
			return all
		}
	}
}

func TestTheChainContinuesAfterARestartAndAPowerFailure(t *testing.T) {
	dir := t.TempDir()
	fill(Open(dir, "a", Capacity), 1000)
	list, _, err := listFiles(dir)
	must(t, err)
	f, err := os.OpenFile(list[len(list)-1].path, os.O_APPEND|os.O_WRONLY, 0)
	must(t, err)
	_, err = f.WriteString("0123 {\"number\":10")
	must(t, errors.Join(err, f.Close()))
	trail := Open(dir, "a", Capacity)
	fill(trail, 5)
	all := search(t, trail, Filter{})
	if got := problems(t, trail); len(got) > 0 || len(list) != 2 || len(all) != 1005 {
		t.Fatalf("%d files have %d entries and the problems %q; want 2, 1005 and none", len(list), len(all), got)
	}
	var sent uint64
	for lines := trail.After(0); len(lines) > 0; lines = trail.After(sent) {
		for _, l := range lines {
			if sent++; l.Number != sent || all[len(all)-int(sent)].Hash != l.Hash {
				t.Fatalf("After returned entry %d; want %d, as in Search", l.Number, sent)
			}
		}
	}
	if sent != 1005 {
		t.Errorf("After returned %d entries; want 1005", sent)
	}
}

func TestEveryChangeOfTheFilesIsFound(t *testing.T) {
	rehash := func(lines [][]byte) [][]byte {
		var head Head
		for i, text := range lines {
			l, _ := parseLine(text)
			l.User = "another"
			l = seal(l.Entry, head)
			lines[i], head = l.Text, l.head()
		}
		return lines
	}
	for name, change := range map[string]func([][]byte) [][]byte{
		"a changed byte": func(l [][]byte) [][]byte {
			l[2] = bytes.Replace(l[2], []byte("fill"), []byte("fall"), 1)
			return l
		},
		"a changed entry with a new hash": func(l [][]byte) [][]byte { return append(rehash(l[:1]), l[1:]...) },
		"all hashes computed again":       rehash,
		"a deleted entry":                 func(l [][]byte) [][]byte { return slices.Delete(l, 2, 3) },
		"a repeated entry":                func(l [][]byte) [][]byte { return slices.Insert(l, 2, l[2]) },
		"two exchanged entries":           func(l [][]byte) [][]byte { l[1], l[2] = l[2], l[1]; return l },
		"a cut start":                     func(l [][]byte) [][]byte { return l[1:] },
		"a cut end":                       func(l [][]byte) [][]byte { return l[:4] },
		"an empty file":                   func([][]byte) [][]byte { return nil },
	} {
		dir := t.TempDir()
		trail := Open(dir, "a", Capacity)
		fill(trail, 5)
		path := filepath.Join(dir, "000000000001.log")
		b, err := os.ReadFile(path)
		must(t, err)
		lines := change(bytes.Split(bytes.TrimSpace(b), []byte("\n")))
		must(t, os.WriteFile(path, append(bytes.Join(lines, []byte("\n")), '\n'), 0o600))
		if len(problems(t, trail)) == 0 {
			t.Errorf("%s was not found", name)
		}
		restarted := Open(dir, "a", Capacity)
		if holds, err := restarted.Holds(trail.stored); err != nil || holds && len(problems(t, restarted)) == 0 {
			t.Errorf("%s was not found after a restart (error %v)", name, err)
		}
	}
}

func TestAFullTrailDeletesOnlyOldEntries(t *testing.T) {
	dir := t.TempDir()
	trail := Open(dir, "a", 2*fileBytes+fileBytes/2)
	fill(trail, 2200)
	trail.expire()
	s := trail.Status()
	if !errors.Is(s.Err, ErrFull) || !s.NearlyFull || s.Bytes > s.Capacity || len(search(t, trail, Filter{})) != 2200 {
		t.Fatalf("Status() = %+v; want a full trail that has all entries, the newest in memory", s)
	}
	if lines := trail.After(s.Stored.Number); len(lines) == 0 {
		t.Error("the entries in memory do not reach syslog")
	}
	for _, age := range []time.Duration{Retention - time.Hour, Retention + time.Hour} {
		at := time.Now().Add(-age)
		must(t, os.Chtimes(filepath.Join(dir, "000000000001.log"), at, at))
		trail.expire()
		r, err := trail.Verify(t.Context())
		must(t, err)
		if expired := age > Retention; expired != (r.First > 1) || expired != (trail.Status().Err == nil) ||
			len(r.Problems) > 0 {
			t.Errorf("with a file of age %v: Verify() = %+v, and the error is %v", age, r, trail.Status().Err)
		}
	}
}

func TestEntriesWaitForADiskThatFails(t *testing.T) {
	blocker := filepath.Join(t.TempDir(), "state")
	dir := filepath.Join(blocker, "audit")
	fill(Open(dir, "a", Capacity), 2)
	must(t, errors.Join(os.Rename(blocker, blocker+".away"), os.WriteFile(blocker, nil, 0o600)))
	trail := Open(dir, "a", Capacity)
	if fill(trail, 3); trail.Status().Err == nil {
		t.Error("a directory that cannot be opened is not reported")
	}
	must(t, errors.Join(os.Remove(blocker), os.Rename(blocker+".away", blocker)))
	trail.files.free = func(string) (int64, error) { return reserveBytes - 1, nil }
	if trail.store(); trail.Status().Err == nil {
		t.Error("the trail uses the space of the Raft log")
	}
	trail.files.free = diskspace.Free
	trail.store()
	if s := trail.Status(); s.Err != nil || s.Stored.Number != 5 || len(problems(t, trail)) > 0 {
		t.Errorf("Status() = %+v, with the problems %q; want 5 entries in one chain", s, problems(t, trail))
	}
}

func TestRepeatsAreCounted(t *testing.T) {
	trail := Open(t.TempDir(), "a", Capacity)
	for port := range 1000 {
		trail.Add(Entry{Action: "connect", Result: Refused, Origin: fmt.Sprint("10.0.0.1:", 1+port)}, Source{})
	}
	for _, when := range []string{"while they are counted", "after the trail has stopped"} {
		if all := search(t, trail, Filter{}); len(all) != freeRepeats+1 || all[0].Count != 1000-freeRepeats {
			t.Errorf("%s, there are %d entries, and the newest is %+v", when, len(all), all[0])
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		trail.Run(ctx)
	}
	if n := trail.Status().Stored.Number; n != freeRepeats+1 {
		t.Errorf("%d entries are on disk; want %d", n, freeRepeats+1)
	}
}

// A stranger and an OPERATOR vary everything that they can, for the whole retention time.
func TestAFloodNeitherFillsTheTrailNorHidesACommand(t *testing.T) {
	l, now, size, events, entered := newLimiter(), time.Now(), 0, 0, 0
	note := func(e Entry) { size, entered = size+len(e.encode())+sealBytes, entered+max(e.Count, 1) }
	add := func(e Entry) (Entry, bool) {
		events++
		e, written := l.admit(e, Source{Name: e.User}, false, now)
		if written {
			note(e)
		}
		return e, written
	}
	long := strings.Repeat("x", 1000)
	for end := now.Add(Retention); now.Before(end); now = now.Add(6 * time.Hour) {
		for i := range 100 {
			varied := map[string]string{"reason": fmt.Sprint(events, long), "guest": fmt.Sprint(events)}
			action, origin := fmt.Sprint("action", i%4), fmt.Sprintf("10.0.%d.%d:1", events>>8&255, events&255)
			add(Entry{Action: "connect", Result: Refused, Origin: origin, Error: long})
			add(Entry{Action: action, Result: Refused, User: "olga", Origin: origin, Details: varied})
			add(Entry{Action: action, Result: Done, User: "olga", Origin: origin, Details: varied})
		}
		for _, e := range l.expire(now, false) {
			note(e)
		}
	}
	if size > Capacity/3 {
		t.Errorf("the flood takes %d MiB; want at most a third of the capacity", size>>20)
	}
	for range 2000 {
		varied := map[string]string{"reason": fmt.Sprint(events, long)}
		add(Entry{Action: "drain", Result: Done, User: "olga", Details: varied})
	}
	stop := Entry{Action: "stop", Result: Done, User: "olga"}
	stop.Details = map[string]string{"guest": "main1", "reason": long}
	if e, written := add(stop); !written || !e.Abridged || e.Details["guest"] != "main1" || l.flooded["olga"] != now {
		t.Errorf("a stop by the flooding user: written = %v, entry %+v; want an abridged entry", written, e)
	}
	stop.User = "vera"
	if e, written := add(stop); !written || e.Abridged {
		t.Errorf("a stop by another user: written = %v, abridged = %v; want a complete entry", written, e.Abridged)
	}
	for _, e := range l.expire(now, true) {
		note(e)
	}
	if entered != events {
		t.Errorf("the entries account for %d of %d events", entered, events)
	}
}

func TestALargeChangeIsSplitAndStaysReadable(t *testing.T) {
	trail := Open(t.TempDir(), "a", Capacity)
	huge := strings.Repeat("\x01", 1<<16)
	e := Entry{Action: huge, Error: huge, Details: map[string]string{}}
	for i := range 20 {
		e.Details[fmt.Sprint(i, huge)] = huge
		e.Changes = append(e.Changes, Change{fmt.Sprintf("guests[g%d].x", i), huge, huge})
	}
	trail.Add(e, root)
	trail.store()
	if all := search(t, trail, Filter{}); len(all) != 20 || len(problems(t, trail)) > 0 {
		t.Errorf("got %d entries and the problems %q; want 20 and none", len(all), problems(t, trail))
	}
	if found := search(t, trail, Filter{Guest: "g1"}); len(found) != 1 {
		t.Errorf("%d entries are about guest g1; want 1", len(found))
	}
}

func FuzzParseLine(f *testing.F) {
	f.Add(seal(Entry{Action: "guest/stop", Changes: []Change{{Field: "a"}}}, Head{}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if l, err := parseLine(append([]byte(hashOf(b)+" "), b...)); err == nil && l.Hash != hashOf(b) {
			t.Errorf("the hash of %q is %s", b, l.Hash)
		}
	})
}

func TestRefusalsAreCountedEvenIfTheirEntriesAreNot(t *testing.T) {
	tr := Open(t.TempDir(), "host-a", 1<<20)
	for range 500 {
		tr.Add(Entry{Category: Access, Action: "user/login", Result: Refused}, Source{})
	}
	tr.Add(Entry{Category: Access, Action: "connect", Result: Refused, Count: 7}, Source{})
	tr.Add(Entry{Category: Command, Action: "host/drain", Result: Done}, Source{})
	if got := tr.Refusals(); len(got) != 1 || got[Access] != 507 {
		t.Errorf("Refusals() = %v; want 507 for access", got)
	}
}
