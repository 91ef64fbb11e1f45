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
	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/policy"
)

// ResumeLatencies are the times from each guest's resume on this host to its first frame, in its
// last moves (policy.ResumeLatencies). They outlive the daemon, in one file of the state
// directory. If that is lost or damaged, the next moves measure them again.
//
// Only a move measures anew. So that two slow ones do not keep a guest from this host for
// good, what was measured counts for latencyLifetime.
type ResumeLatencies struct {
	path string
	now  func() time.Time

	mu     sync.Mutex
	guests map[string][]resumeLatency // oldest first
}

// resumeLatency is one measurement.
type resumeLatency struct {
	Ms int   `json:"ms"`
	At int64 `json:"at"` // in seconds since 1970
}

// latencyLifetime is how long a measurement does.
const latencyLifetime = 30 * 24 * time.Hour

// latencyFileVersion of the file, apart from the release.
const latencyFileVersion = 1

// maxLatencyFile bounds it, in bytes: 64 guests of 5 measurements and a name.
const maxLatencyFile = 64 << 10

type latencyFile struct {
	Version int                        `json:"version"`
	Guests  map[string][]resumeLatency `json:"guests"` // oldest first
}

// Open the file, which need not be there. w is of use after an error, too.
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
			w.guests[guest] = append(w.guests[guest], resumeLatency{max(0, min(m.Ms, gatewayapi.MaxResumeLatencyMs)), m.At})
		}
	}
	return nil
}

// Keep so many ms of the guest's budget; standard is the site's.
func (w *ResumeLatencies) Keep(guest string, standard int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	var recent policy.ResumeLatencies
	for _, m := range w.guests[guest] {
		if w.counts(m) {
			recent = recent.Add(m.Ms)
		}
	}
	return recent.Keep(standard)
}

func (w *ResumeLatencies) counts(m resumeLatency) bool {
	return w.now().Sub(time.Unix(m.At, 0)) < latencyLifetime
}

// Add what was measured, and write the file. Guests that the site does not know any
// more are dropped from it.
func (w *ResumeLatencies) Add(guest string, ms int, known func(guest string) bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	list := append(w.guests[guest], resumeLatency{min(ms, gatewayapi.MaxResumeLatencyMs), w.now().Unix()})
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
