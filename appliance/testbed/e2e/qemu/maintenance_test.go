package qemu

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
)

// Two redundant protection guests (Main 1 and Main 2) run on the site's only two servers. Neither guest may be
// restarted when a drain is cancelled, when a server is drained and returned to service, or during a move drill.
func TestE2EMaintenanceOnTwoServers(t *testing.T) {
	var guests []GuestOptions
	for i, host := range []string{hostA, hostB} {
		s := protection.Defaults()
		s.GocbRef, s.GooseDst[5], s.GoosePeriod = FakeRef(i+1), byte(i+1), 500*time.Millisecond
		guests = append(guests, GuestOptions{
			Name:      []string{guest1, guest2}[i],
			MemoryMiB: 160,
			BudgetMs:  int(testBudget.Milliseconds()),
			Preferred: host,
			Group:     "bay-1",
			Settings:  s,
			Streams:   true,
		})
	}
	c := &testCluster{t: t, Cluster: startCluster(t, ClusterOptions{
		Kernel:          guestFile(t, "guest-vmlinuz"),
		Initrd:          guestFile(t, "guest-initrd"),
		Hosts:           []string{hostA, hostB, WitnessHost},
		Timing:          DefaultTiming(),
		Policy:          "bumpless",
		MarginMs:        100,
		ResumeLatencyMs: ResumeLatencyMs,
		NoSampledValues: true,
		Guests:          guests,
	})}
	await := func(what string, ok func(api.Status) bool) {
		t.Helper()
		_, err := c.Wait(2*time.Minute, what, ok)
		must(t, err)
	}
	apart := func(s api.Status) bool {
		_, shares := s.Alarm(api.AlarmGroupSharesHost)
		return s.Redundancy.Redundant && !shares && s.Guests[0].Owner == hostA && s.Guests[1].Owner == hostB
	}
	await("both partners to be able to trip", apart)
	from := time.Now()

	// Cancel the drain's move at the last moment before the guest is stopped.
	cancelled, err := c.BeforeStop(t.Context(), func() error {
		a, err := api.CancelOperation.Call(within(t), c.Client(hostB), api.CancelRequest{ID: guest1})
		if err == nil && !strings.Contains(a.Text, "is cancelled") {
			t.Errorf("Cancel() = %q; want the move cancelled", a.Text)
		}
		return err
	})
	must(t, err)
	if out, err := c.bumpless(hostB, "host", "drain", hostA); err == nil ||
		!strings.Contains(string(out), "cancelled the move") {
		t.Fatalf("a drain whose move is cancelled = %v:\n%s\nwant it to stall", err, out)
	}
	must(t, <-cancelled)

	c.mustRun(hostB, "host", "drain", hostA)
	await("the alarm about the shared server", func(s api.Status) bool {
		_, shares := s.Alarm(api.AlarmGroupSharesHost)
		return shares && s.Guests[0].Owner == hostB && s.Loss(hostA).Tolerated && !s.Loss(hostB).Tolerated
	})
	c.mustRun(hostB, "status")
	c.mustRun(hostB, "host", "resume", hostA)
	await("the partners to be apart", apart)

	c.mustRun(WitnessHost, "drill", "move", guest1)
	await("the partners to be apart after the drill", apart)
	for i := range guests {
		seen := c.Observer.Between(FakeRef(i+1), from, time.Now())
		if len(seen) == 0 || seen[0].Report.BootID != seen[len(seen)-1].Report.BootID || seen.MaxInstances() != 1 {
			t.Errorf("guest %s was restarted or ran twice", guests[i].Name)
		}
	}
}
