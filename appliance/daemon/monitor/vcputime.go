package monitor

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// VCPUTime is the scheduling time of a guest's virtual CPUs since its QEMU process started.
type VCPUTime struct {
	VCPUs  int
	Ran    time.Duration // total time on a host CPU
	Waited time.Duration // total time spent runnable while other threads had the host CPUs
}

// ReadVCPUTime reads the vCPU times of a QEMU process from the procfs mounted at proc. It identifies the vCPU threads
// by the names that QEMU gives them (debug-threads=on).
func ReadVCPUTime(proc string, pid int) (VCPUTime, error) {
	var t VCPUTime
	tasks, err := filepath.Glob(fmt.Sprintf("%s/%d/task/*", proc, pid))
	if err != nil {
		return t, err
	}
	for _, task := range tasks {
		name, err := os.ReadFile(task + "/comm")
		if err != nil || !strings.HasPrefix(string(name), "CPU ") {
			continue // the thread has exited or is not a vCPU
		}
		b, err := os.ReadFile(task + "/schedstat")
		if err != nil {
			return t, fmt.Errorf("read how long virtual CPUs wait (needs CONFIG_SCHED_INFO): %w", err)
		}
		var ran, waited int64 // in ns; a third field counts time slices
		if _, err := fmt.Sscan(string(b), &ran, &waited); err != nil {
			return t, fmt.Errorf("%s/schedstat: %.80q: %w", task, b, err)
		}
		t.VCPUs, t.Ran, t.Waited = t.VCPUs+1, t.Ran+time.Duration(ran), t.Waited+time.Duration(waited)
	}
	if t.VCPUs == 0 {
		return t, errors.New("the process has no virtual CPUs")
	}
	return t, nil
}

// WaitedPercent returns the percentage of the time since an earlier reading that an average vCPU spent waiting.
func (t VCPUTime) WaitedPercent(earlier VCPUTime, passed time.Duration) float64 {
	if passed <= 0 || t.VCPUs == 0 {
		return 0
	}
	return 100 * float64(t.Waited-earlier.Waited) / float64(passed) / float64(t.VCPUs)
}
