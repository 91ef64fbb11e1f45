package monitor

import (
	"io"
	"os"
	"time"

	"bumpless/appliance/host/atomicfile"
	"bumpless/watchdog/health"
)

// healthMemory is a file from which the next daemon of this boot goes on judging the hardware.
// A host without a disk that serves begins anew.
type healthMemory struct {
	path, boot string
	state      health.State // that the file has
	at         time.Time    // of its last writing
}

// keepEvery is the least time between two writings while the host's state stays the same.
const keepEvery = time.Minute

func (m *healthMemory) keep(t *health.Tracker, state health.State, now time.Time) {
	if state == m.state && now.Sub(m.at) < keepEvery {
		return
	}
	m.state, m.at = state, now
	if b, err := t.Remember(m.boot, now); err == nil {
		_ = atomicfile.Write(m.path, b, 0o600) // the state directory's health is watched by itself
	}
}

func (m *healthMemory) recall(t *health.Tracker) {
	f, err := os.Open(m.path)
	if err != nil {
		return
	}
	defer f.Close()
	if b, err := io.ReadAll(io.LimitReader(f, health.MaxMemory+1)); err == nil {
		_ = t.Recall(b, m.boot, time.Now()) // what cannot be read is measured anew
	}
}
