package fake

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/cgroup"
	"bumpless/appliance/testbed/e2e"
)

// spareMemory is how many bytes the site gets on top of its unreclaimable memory during the test.
const spareMemory = 48 << 20

// An overloaded host must not mistake its own delays for failures. All guests keep running, on every host.
func TestSpeedGuestsSurviveCPUAndMemoryPressure(t *testing.T) {
	e2e.OnDisk(t)
	memory, err := cgroup.EnterMemoryGroup()
	must(t, err)
	t.Cleanup(func() { must(t, memory.Leave()) })
	c := newFakeCluster(t, func(o *ClusterOptions) {
		// Copy the programs, so that their pages are charged to this cgroup and get evicted under pressure.
		o.Binary, o.QEMU = copyProgram(t, o.Dir, o.Binary), copyProgram(t, o.Dir, o.QEMU)
		o.Guests = []GuestOptions{FakeGuest(1, hostA), FakeGuest(2, hostB)}
		for i := range o.Guests {
			o.Guests[i].Group, o.Guests[i].Streams = "bay-1", true
		}
	})
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostB, 2)
	from := time.Now()
	relax, err := BusyCPUs()
	must(t, err)
	defer relax()
	must(t, memory.Tighten(spareMemory))
	time.Sleep(StarvedFor(5 * time.Second))
	faults, err := memory.Faults()
	must(t, err)
	relax()
	must(t, memory.Loosen())
	if t.Logf("%d pages were read from the disk again", faults); faults == 0 {
		t.Error("memory was not tight: no page had to be read again")
	}
	c.bothRanOn(from)
}

func copyProgram(t *testing.T, dir, program string) string {
	t.Helper()
	content, err := os.ReadFile(program)
	must(t, err)
	to := filepath.Join(dir, filepath.Base(program))
	must(t, os.WriteFile(to, content, 0o755))
	return to
}

// bothRanOn checks that guest 1 on host-a and guest 2 on host-b have not restarted, moved or run twice.
func (c *fakeCluster) bothRanOn(from time.Time) {
	t := c.t
	t.Helper()
	for number, host := range map[int]string{1: hostA, 2: hostB} {
		c.awaitFrame(host, number)
		seen := c.Observer.Between(FakeRef(number), from, time.Now())
		boots := map[uint32]bool{}
		for _, s := range seen {
			boots[s.Report.BootID] = true
		}
		gap, _ := seen.LargestGap()
		t.Logf("longest blackout of guest %d: %v", number, gap)
		if n := seen.MaxInstances(); n != 1 || len(boots) != 1 {
			t.Errorf("guest %d: %d instances at once, %d boots; want one uninterrupted instance", number, n, len(boots))
		}
	}
	s, err := c.Wait(time.Minute, "a status", func(s api.Status) bool { return len(s.Guests) == 2 })
	must(t, err)
	for _, g := range s.Guests {
		if g.Epoch != 1 || g.Move != "" {
			t.Errorf("guest %s has epoch %d and move %q; want the first epoch, and no move", g.Name, g.Epoch, g.Move)
		}
	}
}
