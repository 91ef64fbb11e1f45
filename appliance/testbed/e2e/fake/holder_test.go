package fake

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/watchdog/device"
)

// Shell commands that print process IDs on a host. The brackets keep pgrep from matching the shell.
const (
	findHolder = "pgrep -f 'watchdog-holde[r]'"
	findDaemon = "pgrep -f 'run --host-fil[e]'"
)

// awaitShell waits until a shell command succeeds on the host.
func (c *fakeCluster) awaitShell(host, script string) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		_, err := c.Bed.Host(host).Exec(within(c.t), "sh", "-c", script)
		if err == nil {
			return
		}
		if time.Now().After(end) || !c.Bed.Host(host).On() {
			c.t.Fatalf("%v%s", err, c.Logs())
		}
	}
}

// awaitMarked waits until a guest on the host is marked to run without a lease.
func (c *fakeCluster) awaitMarked(host string) {
	c.t.Helper()
	c.awaitShell(host, "find "+RunDir+" -xdev -name isolated | grep -q .")
}

func (c *fakeCluster) neverReset() {
	c.t.Helper()
	for _, host := range []string{hostA, hostB} {
		if n := c.Bed.WatchdogCuts(host); n != 0 {
			c.t.Errorf("WatchdogCuts(%s) = %d; want 0", host, n)
		}
	}
}

// The guests must keep running while the daemons stay down, as they would with a broken configuration file.
func TestE2EDaemonsThatStayDownCostNoProtection(t *testing.T) {
	c := newFakeCluster(t, partners)
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostB, 2)
	c.awaitFrame(hostA, 3)
	c.awaitMarked(hostA)
	c.awaitMarked(hostB)
	from := time.Now()
	must(t, c.Bed.Host(hostA).KillDaemon(within(t)))
	must(t, c.Bed.Host(hostB).StopDaemon(within(t)))
	c.shell(hostB, "kill -TERM $("+findHolder+")")
	time.Sleep(10 * time.Second)
	c.undisturbed(1, from)
	c.undisturbed(2, from)
	c.neverReset()
	timing := ShippedTiming()
	if last, _ := c.Observer.Last(FakeRef(3)); last.At.Sub(from) > timing.Lease+timing.Watchdog {
		t.Errorf("the guest that needs a lease ran %v after its daemon was killed", last.At.Sub(from))
	}
}

// host-a runs two guests, one with a redundant partner and one without, and is cut off from the other hosts. Its daemon
// restarts just after its lease expires.
func TestE2ERestartInTheGraceCostsOnlyTheGuestThatNeedsALease(t *testing.T) {
	c := newFakeCluster(t, partners)
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostA, 3)
	c.awaitMarked(hostA)
	from := time.Now()
	must(t, e2e.BothLANs(hostA, c.Bed.Stall))
	c.status(hostA, "its lease to end", func(s api.Status) bool { return s.LeaseLeftS <= 0 })
	time.Sleep(1300 * time.Millisecond)
	c.restart(hostA)
	time.Sleep(8 * time.Second)
	c.undisturbed(1, from)
	c.neverReset()
}

func TestE2EDaemonAndHolderReplaceEachOther(t *testing.T) {
	c := newFakeCluster(t, partners)
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostA, 3)
	c.awaitMarked(hostA)
	from := time.Now()
	for _, signal := range []string{"KILL", "STOP"} {
		old := c.shell(hostA, findHolder)
		c.shell(hostA, "kill -"+signal+" "+old)
		c.awaitShell(hostA, "test ! -e /proc/"+old+" && "+findHolder)
		// the host is reset in this time unless the new watchdog process pets the watchdog
		time.Sleep(ShippedTiming().Watchdog)
	}
	c.undisturbed(3, from)

	hung := c.shell(hostA, findDaemon)
	c.shell(hostA, "kill -STOP "+hung)
	c.awaitShell(hostA, "test ! -e /proc/"+hung)
	c.awaitFrame(hostB, 3)
	must(t, c.StartDaemon(hostA)) // as its supervisor would
	c.status(hostA, "a lease", func(s api.Status) bool { return s.LeaseLeftS > 0 })
	if n := c.Observer.Between(FakeRef(3), from, time.Now()).MaxInstances(); n != 1 {
		t.Errorf("%d instances ran at the same moment; want 1", n)
	}
	c.undisturbed(1, from)
	c.neverReset()
	for _, want := range []string{"holder is being replaced", "holder killed the daemon", "holder killed guest prot3"} {
		if log := c.daemonLog(hostA); !strings.Contains(log, want) {
			t.Errorf("the daemon's log lacks %q:\n%s", want, log)
		}
	}
}

// At the end of a shutdown, systemd sends SIGTERM to all processes.
func TestE2EDrainedHostShutsDownWithoutReset(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	c.expect(hostB, hostA, "host", "drain", hostB)
	must(t, c.Bed.Host(hostB).StopDaemon(within(t)))
	timing := ShippedTiming()
	time.Sleep(timing.Lease + timing.Watchdog + time.Second)
	c.neverReset()
	c.shell(hostB, "kill -TERM $("+findHolder+")")
	c.awaitShell(hostB, "! "+findHolder)
	if got := c.Bed.WatchdogTimeout(hostB); got != device.ShutdownTimeout {
		t.Errorf("WatchdogTimeout() after the holder's exit = %v; want %v", got, device.ShutdownTimeout)
	}
	must(t, c.StartDaemon(hostB))
	c.status(hostB, "the configured timeout", func(api.Status) bool {
		return c.Bed.WatchdogTimeout(hostB) == timing.Watchdog
	})
	c.neverReset()
}
