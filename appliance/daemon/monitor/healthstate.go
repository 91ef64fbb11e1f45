package monitor

import (
	"io"
	"os"
	"time"

	"bumpless/appliance/host/atomicfile"
	"bumpless/watchdog/health"
)

// healthMemory saves the health tracker's state in a file, so that it survives a restart of the daemon within one
// boot. If the disk has failed, the next daemon starts without history.
type healthMemory struct {
	path, boot string
	state      health.State // the state last written to the file
	at         time.Time    // time of the last write
}

// saveInterval is the minimum interval between writes while the host's health state is unchanged.
const saveInterval = time.Minute

func (m *healthMemory) save(t *health.Tracker, state health.State, now time.Time) {
	if state == m.state && now.Sub(m.at) < saveInterval {
		return
	}
	m.state, m.at = state, now
	if b, err := t.Save(m.boot, now); err == nil {
		_ = atomicfile.Write(m.path, b, 0o600) // a separate sensor reports faults of the state directory
	}
}

func (m *healthMemory) restore(t *health.Tracker) {
	f, err := os.Open(m.path)
	if err != nil {
		return
	}
	defer f.Close()
	if b, err := io.ReadAll(io.LimitReader(f, health.MaxSavedBytes+1)); err == nil {
		_ = t.Restore(b, m.boot, time.Now()) // if the file is invalid, start without history
	}
}
