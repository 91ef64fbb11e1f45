package monitor

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/agent"
)

// VCPUWait measures the percentage of time that the virtual CPUs of local guests wait for a host CPU. Such waiting
// delays a guest's protection function, and the guest cannot compensate for it.
type VCPUWait struct {
	instances func() []agent.Observed

	mu      sync.Mutex
	last    map[int]vcpuReading // by process
	percent map[string]float64  // by guest
}

// NewVCPUWait returns a VCPUWait for the instances on this host.
func NewVCPUWait(instances func() []agent.Observed) *VCPUWait { return &VCPUWait{instances: instances} }

type vcpuReading struct {
	at   time.Time
	time VCPUTime
}

// Name implements Source.
func (*VCPUWait) Name() string { return "virtual CPUs" }

// Read implements alarm.Source. It only updates the measurements and raises no alarm, because the acceptable wait
// depends on each guest's own deadlines.
func (w *VCPUWait) Read(context.Context) (_ []api.Alarm, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.last
	w.last, w.percent = map[int]vcpuReading{}, map[string]float64{}
	for _, c := range w.instances() {
		if c.Status != agent.Running || c.PID == 0 { // Xen schedules its domains itself
			continue
		}
		t, failed := ReadVCPUTime("/proc", c.PID)
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("guest %s: %w", c.Guest, failed))
			continue
		}
		now := vcpuReading{time.Now(), t}
		w.last[c.PID] = now
		if earlier, known := before[c.PID]; known {
			w.percent[c.Guest] = t.WaitedPercent(earlier.time, now.at.Sub(earlier.at))
		}
	}
	return nil, err
}

// Percent returns the guest's latest vCPU wait percentage, or nil if it does not run here or was read only once.
func (w *VCPUWait) Percent(guest string) *float64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p, known := w.percent[guest]; known {
		return &p
	}
	return nil
}
