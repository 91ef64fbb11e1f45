package qemu

import (
	"runtime"
	"strings"
	"testing"

	. "bumpless/appliance/testbed"
)

// threadsScript prints the process name, thread name and allowed CPUs of each bumpless and QEMU thread on a host.
const threadsScript = `for t in /proc/[0-9]*/task/[0-9]*; do
  read -r p 2>/dev/null <${t%/task/*}/comm || continue
  case $p in bumpless|qemu-system*) ;; *) continue ;; esac
  read -r n 2>/dev/null <$t/comm || continue
  echo "$p|$n|$(sed -n 's/^Cpus_allowed_list:\t//p' $t/status 2>/dev/null)"
done`

// Only vCPUs may run on the guests' CPUs, even during a move. Any other thread would take time from a guest.
func TestE2EOnlyVCPUsRunOnTheGuestsCPUs(t *testing.T) {
	if runtime.NumCPU() < 2 {
		t.Fatal("this machine has one CPU; want two, of which one is the guests'")
	}
	c := newClusterWith(t, testBudget, DefaultTiming(), func(o *ClusterOptions) { o.GuestCPUs = []int{0} })
	threads := map[string][]byte{}
	listed, err := c.BeforeStop(within(t), func() (err error) {
		for _, host := range []string{hostA, hostB} {
			if threads[host], err = c.Bed.Host(host).Exec(within(t), "sh", "-c", threadsScript); err != nil {
				return err
			}
		}
		return nil
	})
	must(t, err)
	if last := c.move(hostB); last.Outcome != "moved" {
		t.Errorf("the move ended %q (%s); want moved", last.Outcome, last.Reason)
	}
	must(t, <-listed)
	c.verified(hostB)
	for host, list := range threads {
		vcpus, others := 0, 0
		for _, line := range strings.Split(strings.TrimSpace(string(list)), "\n") {
			f := strings.Split(line, "|")
			if len(f) != 3 || f[2] == "" {
				continue // the thread has exited
			}
			isVCPU := strings.HasPrefix(f[1], "CPU ")
			if isVCPU {
				vcpus++
			} else {
				others++
			}
			if onGuests := f[2] == "0"; onGuests != isVCPU || strings.HasPrefix(f[2], "0") != isVCPU {
				t.Errorf("%s: thread %q of %s may run on CPUs %s; CPU 0 is the guests' alone", host, f[1], f[0], f[2])
			}
		}
		if vcpus != 1 || others < 10 {
			t.Errorf("%s: %d vCPUs and %d other threads; want 1, and the daemon's, a migrator's and QEMU's:\n%s",
				host, vcpus, others, list)
		}
	}
}
