package testbed

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/host/atomicfile"
)

// ShowOwnLoads gives each server so many CPUs, and has its daemon read what that host's own
// processes use of them: the beds of one machine share its CPUs, and would be hot and cold
// together. Until end is called.
func (c *Cluster) ShowOwnLoads(cpus int) (end func()) {
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(200 * time.Millisecond)
		defer tick.Stop()
		for {
			for _, host := range c.options.Hosts {
				if pid := c.Bed.Host(host).PID(); pid != 0 && !isWitness(host) {
					c.copyLoad(host, pid, cpus)
				}
			}
			select {
			case <-stop:
				return
			case <-tick.C:
			}
		}
	}()
	return sync.OnceFunc(func() { close(stop); <-done })
}

// copyLoad writes /proc/stat of a host with the CPU time of its processes, and theirs. What cannot
// be read or written shows in the test as a load that is not known.
func (c *Cluster) copyLoad(host string, pid, cpus int) {
	proc := filepath.Join(c.hardwareDir(host), "proc")
	processes, _ := filepath.Glob(fmt.Sprintf("/proc/%d/root/proc/[0-9]*/stat", pid))
	total := 0
	for _, path := range processes {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // it has just ended
		}
		var user, system int
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if _, err := fmt.Sscan(strings.Join(fields[11:13], " "), &user, &system); err != nil {
			continue
		}
		total += user + system
		own := filepath.Join(proc, filepath.Base(filepath.Dir(path)), "stat")
		_ = os.MkdirAll(filepath.Dir(own), 0o755)
		_ = atomicfile.Write(own, stat, 0o644)
	}
	text := fmt.Sprintf("cpu %d 0 0 0 0 0 0 0\n", total)
	for i := range cpus {
		text += fmt.Sprintf("cpu%d 0 0 0 0 0 0 0 0\n", i)
	}
	_ = atomicfile.Write(filepath.Join(proc, "stat"), []byte(text), 0o644)
}
