package systemd

import (
	"strings"
	"testing"
	"time"
)

// watchdogTimeout is the default watchdog timeout of a site.
const watchdogTimeout = 4 * time.Second

func TestE2EGuestsOutliveTheDaemonAndTheDaemonIsStartedAgainForEver(t *testing.T) {
	dir, outlet := site(t)
	m := start(t, install(t), dir)
	m.until("the site is bootstrapped", time.Minute, func() bool {
		_, err := m.run("bumpless", "site", "recover", "--site", m.dir+"/site.yaml")
		return err == nil
	})
	m.until("the guest runs", time.Minute, m.guestRuns)
	guest := m.must("pgrep", "qemu-system")
	// Check the resource limits and the out-of-memory settings of the unit.
	for name, want := range map[string]string{
		"MemoryMax":      "infinity",
		"MemoryHigh":     "infinity",
		"TasksMax":       "infinity",
		"OOMPolicy":      "continue",
		"OOMScoreAdjust": "-900",
		"Delegate":       "yes",
		"KillMode":       "process",
	} {
		if got := m.property(name); got != want {
			t.Errorf("%s = %s; want %s", name, got, want)
		}
	}
	m.until("the guests' memory is reserved", 10*time.Second, func() bool {
		return m.must("systemctl", "show", "--value", "-p", "MemoryMin", "bumpless.slice") == "67108864"
	})
	if weight := m.must("systemctl", "show", "--value", "-p", "CPUWeight", "bumpless.slice"); weight != "10000" {
		t.Errorf("CPUWeight of the guests' slice = %s; want 10000", weight)
	}
	if group := m.must("cat",
		"/proc/"+guest+"/cgroup"); !strings.Contains(group, "/bumpless.slice/bumpless.service/main1.") {
		t.Errorf("the guest is in the control groups %s; want one of its own", group)
	}
	holder := m.must("pgrep", "watchdog-holder")

	outlet.gap()
	m.must("systemctl", "restart", "bumpless.service")
	m.until("the guest is known again", time.Minute, m.guestRuns)
	t.Logf("systemctl restart: %v between two pets", outlet.gap())

	const kills = 7 // more than the 5 within 10 s at which systemd gives up by default
	for range kills {
		m.must("systemctl", "kill", "--kill-who=main", "--signal=KILL", "bumpless.service")
		m.until("the guest is known again", time.Minute, m.guestRuns)
	}
	daemon := m.property("MainPID")
	m.must("kill", "-STOP", daemon)
	m.until("the hung daemon is replaced", time.Minute, func() bool { return m.property("MainPID") != daemon })
	m.until("the guest is known again", time.Minute, m.guestRuns)
	m.must("systemctl", "stop", "bumpless.service")
	time.Sleep(3 * watchdogTimeout) // no other host could take the guest, so it needs no lease
	gap := outlet.gap()
	t.Logf("%d kills: %v between two pets, %s restarts", kills, gap, m.property("NRestarts"))
	if gap > watchdogTimeout {
		t.Errorf("the watchdog was not petted for %v; it resets the host after %v", gap, watchdogTimeout)
	}
	if now := m.must("pgrep", "qemu-system"); now != guest {
		t.Errorf("the guest is process %s, was %s; want the same", now, guest)
	}
	if now := m.must("pgrep", "watchdog-holder"); now != holder {
		t.Errorf("the watchdog's holder is process %s, was %s; want the same", now, holder)
	}
}

// guestRuns reports whether the daemon lists the guest as running.
func (m *machine) guestRuns() bool {
	out, err := m.run("bumpless", "--json", "guest", "list", "--site", m.dir+"/site.yaml")
	return err == nil && strings.Contains(out, `"local_state":"running"`)
}
