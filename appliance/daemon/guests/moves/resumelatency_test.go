package moves

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/migratorapi"
)

func TestResumeLatenciesSurviveRestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "resume-latency.json")
	known := func(guest string) bool { return guest != "gone" }
	var w, again ResumeLatencies
	err := w.Open(path)
	if err != nil || w.Keep("g", 40, 0) != 40 {
		t.Fatalf("a new host reserves %d ms, %v; want the site's", w.Keep("g", 40, 0), err)
	}
	for _, ms := range []int{90, 110, 1 << 40} {
		if err := w.Add("gone", 5, known); err != nil {
			t.Fatal(err)
		}
		if err := w.Add("g", ms, known); err != nil {
			t.Fatal(err)
		}
	}
	err = again.Open(path)
	if err != nil || again.Keep("g", 40, 0) != 110 || again.Keep("another", 40, 0) != 40 || len(again.guests) != 1 {
		t.Errorf("a new daemon reserves %d ms of %v, %v; want 110", again.Keep("g", 40, 0), again.guests, err)
	}
}

func TestSlowResumeLatenciesExpire(t *testing.T) {
	var w ResumeLatencies
	if err := w.Open(filepath.Join(t.TempDir(), "resume-latency.json")); err != nil {
		t.Fatal(err)
	}
	now := time.Unix(1_800_000_000, 0)
	w.now = func() time.Time { return now }
	for range 2 {
		if err := w.Add("g", 400, func(string) bool { return true }); err != nil {
			t.Fatal(err)
		}
	}
	if ms := w.Keep("g", 100, 0); ms != 400 {
		t.Errorf("then it reserves %d ms; want 400", ms)
	}
	if ms := w.Keep("g", 100, now.UnixMilli()); ms != 100 {
		t.Errorf("after a reset it reserves %d ms; want the site's 100", ms)
	}
	if now = now.Add(latencyLifetime); w.Keep("g", 100, 0) != 100 {
		t.Errorf("%v later it reserves %d ms; want the site's 100", latencyLifetime, w.Keep("g", 100, 0))
	}
	if now = now.Add(-2 * latencyLifetime); w.Keep("g", 100, 0) != 400 {
		t.Errorf("with a clock that was set back it reserves %d ms; want 400", w.Keep("g", 100, 0))
	}
}

func TestInvalidLatencyFileDoesNotBlockMoves(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"cut off":         {`{"version":1,"guests":{"g":[{"ms":1`, "unexpected end"},
		"no JSON":         {"\x00\x00\x00", "invalid character"},
		"another version": {`{"version":2,"guests":{"g":[]}}`, "version 2, this release understands 1"},
		"too long": {`{"version":1,"guests":{` + strings.Repeat(" ", maxLatencyFile) + `}}`,
			"more than 65536 bytes"},
		"no numbers": {`{"version":1,"guests":{"g":["soon"]}}`, "cannot unmarshal"},
	} {
		path := filepath.Join(t.TempDir(), "resume-latency.json")
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		var w ResumeLatencies
		err := w.Open(path)
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v; want %q and the file", name, err, c.want)
		}
		if err := w.Add("g", 7, func(string) bool { return true }); err != nil || w.Keep("g", 3, 0) != 3 {
			t.Errorf("%s: then %v; it reserves %d ms, want 3", name, err, w.Keep("g", 3, 0))
		}
	}
}

// FuzzResumeLatencies checks that any file is either rejected or yields latencies within the valid range.
func FuzzResumeLatencies(f *testing.F) {
	f.Add([]byte(`{"version":1,"guests":{"g":[{"ms":1,"at":1800000000},{"ms":2}],"h":[{"ms":-1},{"ms":99999999999,"at":-5}]}}`))
	f.Add([]byte(`{"version":1,"guests":{"g":null}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		w := ResumeLatencies{now: time.Now, guests: map[string][]resumeLatency{}}
		if w.read(strings.NewReader(string(b))) != nil {
			return
		}
		for g := range w.guests {
			if ms := w.Keep(g, 0, 0); ms < 0 || ms > migratorapi.MaxResumeLatencyMs {
				t.Errorf("%q reserves %d ms of %v", g, ms, w.guests[g])
			}
		}
	})
}
