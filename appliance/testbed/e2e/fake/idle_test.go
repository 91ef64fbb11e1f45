package fake

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// idleLimit is the share of one core, in percent, that no idle daemon may exceed.
const idleLimit = 5.0

// TestSpeedIdleDaemons prints the CPU time of the daemons of a site in which each server runs one guest.
func TestSpeedIdleDaemons(t *testing.T) {
	c := newPathCluster(t)
	time.Sleep(5 * time.Second) // the work of starting is over by then
	before, began := map[string]time.Duration{}, time.Now()
	for _, host := range c.Options().Hosts {
		before[host] = c.daemonCPU(host)
	}
	time.Sleep(40 * time.Second)
	for _, host := range c.Options().Hosts {
		percent := 100 * (c.daemonCPU(host) - before[host]).Seconds() / time.Since(began).Seconds()
		t.Logf("%s (leader: %v) uses %.2f %% of a core", host, host == c.leader, percent)
		if percent <= 0 || percent > idleLimit {
			t.Errorf("%s uses %.2f %% of a core; want more than 0 and at most %v %%", host, percent, idleLimit)
		}
	}
}

// daemonCPU returns the CPU time that the host's daemon has used.
func (c *fakeCluster) daemonCPU(host string) (used time.Duration) {
	c.t.Helper()
	processes, err := filepath.Glob(fmt.Sprintf("/proc/%d/root/proc/[0-9]*", c.Bed.Host(host).PID()))
	must(c.t, err)
	for _, dir := range processes {
		line, _ := os.ReadFile(filepath.Join(dir, "cmdline")) // another process may have ended
		if !strings.Contains(string(line), "\x00run\x00") || !strings.Contains(string(line), "\x00"+host+"\x00") {
			continue
		}
		stat, err := os.ReadFile(filepath.Join(dir, "stat"))
		must(c.t, err)
		for _, field := range strings.Fields(string(stat))[13:15] { // utime and stime, in 1/100 s
			ticks, err := strconv.Atoi(field)
			must(c.t, err)
			used += time.Duration(ticks) * 10 * time.Millisecond
		}
		return used
	}
	c.t.Fatalf("found no daemon on %s", host)
	return 0
}
