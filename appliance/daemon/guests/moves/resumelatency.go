package moves

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"time"

	"bumpless/appliance/host/atomicfile"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/policy"
)

// ResumeLatencies stores, for each guest's recent moves to this host, the time from its resume to its first frame
// (see policy.ResumeLatencies). The data is kept in a file in the state directory. If the file is lost or damaged,
// the next moves measure the latencies again.
//
// Only a move produces a new measurement. Measurements expire after latencyLifetime, so that two slow moves cannot
// bar a guest from this host forever.
type ResumeLatencies struct {
	path string
	now  func() time.Time

	mu     sync.Mutex
	guests map[string][]resumeLatency // oldest first
}

// resumeLatency is one measurement.
type resumeLatency struct {
	Ms int   `json:"ms"`
	At int64 `json:"at"` // Unix time in seconds
}

// latencyLifetime is how long a measurement of the resume latency stays valid.
const latencyLifetime = 30 * 24 * time.Hour

// latencyFileVersion is the version of the file format. It is independent of the release version.
const latencyFileVersion = 1

// maxLatencyFile is the maximum file size in bytes, enough for 64 guests with a name and 5 measurements each.
const maxLatencyFile = 64 << 10

type latencyFile struct {
	Version int                        `json:"version"`
	Guests  map[string][]resumeLatency `json:"guests"` // oldest first
}

// Open loads the measurements from path. A missing file is not an error. w is usable even if Open fails.
func (w *ResumeLatencies) Open(path string) error {
	w.path, w.now, w.guests = path, time.Now, map[string][]resumeLatency{}
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		defer f.Close()
		err = w.read(f)
	}
	if err != nil {
		return fmt.Errorf("read the resume latencies of guests: %s: %w", path, err)
	}
	return nil
}

func (w *ResumeLatencies) read(r io.Reader) error {
	b, err := io.ReadAll(io.LimitReader(r, maxLatencyFile+1))
	if err != nil {
		return err
	}
	if len(b) > maxLatencyFile {
		return fmt.Errorf("more than %d bytes", maxLatencyFile)
	}
	var file latencyFile
	if err := json.Unmarshal(b, &file); err != nil {
		return err
	}
	if file.Version != latencyFileVersion {
		return fmt.Errorf("version %d, this release understands %d", file.Version, latencyFileVersion)
	}
	for guest, list := range file.Guests {
		for _, m := range list {
			w.guests[guest] = append(w.guests[guest],
				resumeLatency{max(0, min(m.Ms, migratorapi.MaxResumeLatencyMs)), m.At})
		}
	}
	return nil
}

// Keep returns how many ms of the guest's blackout budget to reserve for the time from its resume to its first frame.
// standard is the configured default. Only measurements after the Unix time sinceMs count.
func (w *ResumeLatencies) Keep(guest string, standard int, sinceMs int64) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	var recent policy.ResumeLatencies
	for _, m := range w.guests[guest] {
		if w.counts(m) && m.At*1000 > sinceMs {
			recent = recent.Add(m.Ms)
		}
	}
	return recent.Keep(standard)
}

func (w *ResumeLatencies) counts(m resumeLatency) bool {
	return w.now().Sub(time.Unix(m.At, 0)) < latencyLifetime
}

// Add records a resume latency in ms and saves the file. It drops the guests for which known returns false.
func (w *ResumeLatencies) Add(guest string, ms int, known func(guest string) bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	list := append(w.guests[guest], resumeLatency{min(ms, migratorapi.MaxResumeLatencyMs), w.now().Unix()})
	w.guests[guest] = list[max(0, len(list)-policy.ResumeLatencyCount):]
	for g := range w.guests {
		if !known(g) {
			delete(w.guests, g)
		}
	}
	b, err := json.Marshal(latencyFile{latencyFileVersion, w.guests})
	if err == nil {
		err = atomicfile.Write(w.path, b, 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the resume latency of guest %s: %w", guest, err)
	}
	return nil
}
