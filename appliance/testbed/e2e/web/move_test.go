package web

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/protection"
)

func TestE2ELongThePageShowsAMoveOfARealGuest(t *testing.T) {
	b := openBrowser(t)
	c := e2e.StartCluster(t, testbed.ClusterOptions{
		Kernel: e2e.GuestFile(t, "guest-vmlinuz"), Initrd: e2e.GuestFile(t, "guest-initrd"),
		Hosts: []string{e2e.HostA, e2e.HostB, testbed.WitnessHost}, Timing: testbed.DefaultTiming(),
		LinkBitsPerS: 100_000_000, Policy: "bumpless", MarginMs: 100, ResumeLatencyMs: testbed.ResumeLatencyMs,
		Guests: []testbed.GuestOptions{
			{Name: e2e.Guest1, MemoryMiB: 160, BudgetMs: 3000, Preferred: e2e.HostB, Settings: protection.Defaults()},
		},
	}, withWebPage(t))
	b.url = strings.TrimSuffix(linkTo(t, c).URL, "/")
	b.must(b.LogIn(b.url, "kim", password))
	_, err := c.Observer.Wait(protection.Defaults().GocbRef, 2*time.Minute, func(testbed.Sighting) bool { return true })
	b.must(err)

	b.open("/maintenance/host-b/plan")
	b.must(b.Type("[name=reason]", "exchange a fan"))
	b.press("Drain host-b")
	b.press("Watch the move")
	b.await("of a budget of 3000 ms")
	b.check("real-move")
	b.await("prot1 has moved from host-b to host-a")
	b.await("Measured stop")
	b.checkOnPhone("real-move-done")
	b.press("maintenance of host-b")
	b.await("You can switch host-b off.")
	b.check("real-maintenance-empty")
	b.press("Return host-b to service")
	b.press("Move a guest now")
	b.must(b.Type("[name=to]", e2e.HostB))
	b.press("Check the move")
	b.check("real-move-dry-run")
	b.press("Move the guest")
	b.await("prot1 has moved from host-a to host-b")
}
