package testbed

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/atomicfile"
)

// qemuLoad is the share of one CPU that ShowOwnLoads reports for a real QEMU. The true share depends on the machine.
const qemuLoad = 0.5

// ShowOwnLoads fakes each server's /proc/stat until end is called. The file shows the given number of CPUs and
// only the load of that server's processes. Otherwise all hosts on this machine would report the same load.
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

// copyLoad copies the stat files of the host's processes into the folder that its daemon reads instead of /proc, and
// adds a /proc/stat with their total CPU time. It ignores errors; the daemon then reports the load as unknown.
func (c *Cluster) copyLoad(host string, pid, cpus int) {
	proc := filepath.Join(c.hardwareDir(host), "proc")
	processes, _ := filepath.Glob(fmt.Sprintf("/proc/%d/root/proc/[0-9]*/stat", pid))
	total := 0
	for _, path := range processes {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // the process has just exited
		}
		var user, system, started int // in ticks of 10 ms, see proc_pid_stat(5)
		name := stat[:bytes.LastIndexByte(stat, ')')+1]
		fields := strings.Fields(string(stat[len(name):]))
		if _, err := fmt.Sscan(fields[11]+" "+fields[12]+" "+fields[19], &user, &system, &started); err != nil {
			continue
		}
		var now unix.Timespec
		if bytes.Contains(name, []byte("(qemu-system")) && unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) == nil {
			user, system = int(qemuLoad*float64(now.Nano()/1e7-int64(started))), 0
			fields[11], fields[12] = strconv.Itoa(user), "0"
			stat = fmt.Appendf(nil, "%s %s\n", name, strings.Join(fields, " "))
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
