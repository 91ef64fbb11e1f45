package qemu

import (
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// With three idle servers, one is automatically drained and switched off through its BMC.
// It returns to service when the others get busy.
func TestE2ELongAnIdleServerSleepsUntilItIsNeeded(t *testing.T) {
	const hostC = "host-c"
	c := startCluster(t, ClusterOptions{
		Kernel:          guestFile(t, "guest-vmlinuz"),
		Initrd:          guestFile(t, "guest-initrd"),
		Hosts:           []string{hostA, hostB, hostC, WitnessHost, "witness2"},
		Timing:          DefaultTiming(),
		LinkBitsPerS:    1_000_000_000,
		Policy:          "bumpless",
		MarginMs:        100,
		ResumeLatencyMs: ResumeLatencyMs,
		Guests:          busyGuests(3),
		NoSampledValues: true,
		Fences:          true,
		EditSite: func(site string) string {
			return strings.Replace(site, "{restore: off}",
				"{restore: off, relieve: off, spread: off, consolidate: act, sustained_load_s: 10}", 1)
		},
	})
	awaitBoot(t, c)
	idle := c.ShowOwnLoads(16)
	defer idle()
	began := time.Now()
	service := func(s api.Status) map[string]string {
		m := map[string]string{}
		for _, h := range s.Hosts {
			m[h.State()] = h.Name
		}
		return m
	}
	s, err := c.Wait(5*time.Minute, "a sleeping server", func(s api.Status) bool { return service(s)["asleep"] != "" })
	must(t, err)
	sleeper := service(s)["asleep"]
	for end := time.Now().Add(time.Minute); c.Bed.Host(sleeper).On() &&
		time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
	}
	if c.Bed.Host(sleeper).On() {
		t.Fatalf("host %s is reported asleep but still has power%s", sleeper, c.Logs())
	}
	t.Logf("%5.1f s  host %s is empty and off", time.Since(began).Seconds(), sleeper)
	time.Sleep(20 * time.Second)
	if c.Bed.Host(sleeper).On() {
		t.Errorf("host %s was switched on again although it is not needed", sleeper)
	}
	idle()
	defer c.ShowOwnLoads(1)()
	busy := time.Now()
	_, err = c.Wait(2*time.Minute, "the server to be back", func(s api.Status) bool {
		return slices.ContainsFunc(s.Hosts, func(h api.HostStatus) bool {
			return h.Name == sleeper && h.Service == "in-service" && h.Votes
		})
	})
	t.Logf("%5.1f s  it is in service, and votes, %v after the others got busy",
		time.Since(began).Seconds(), time.Since(busy).Round(time.Second))
	events, _ := api.ListEvents.Call(within(t), c.Client(WitnessHost), api.EventsRequest{})
	for _, e := range events {
		if e.Host == sleeper || e.Move != "" {
			t.Logf("%5.1f s  %s", time.UnixMilli(e.AtMs).Sub(began).Seconds(), e.Text)
		}
	}
	must(t, err)
	for i := range 3 {
		if n := c.Observer.Between(FakeRef(i+1), began, time.Now()).MaxInstances(); n != 1 {
			t.Errorf("guest %d: %d instances at one moment; want one", i+1, n)
		}
	}
}
