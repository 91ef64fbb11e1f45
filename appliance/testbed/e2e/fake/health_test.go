package fake

import (
	"context"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/watchdog/health"
)

// Only the disk fault is simulated. The sensor reader, the thresholds, the daemon and the API are real.
func TestE2EHostReportsAnotherHostsFailingDisk(t *testing.T) {
	c := newFakeCluster(t)
	await := func(want health.State) {
		t.Helper()
		var list []api.HostHealth
		var err error
		began := time.Now()
		for time.Since(began) < 30*time.Second {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			list, err = api.GetHealth.Call(ctx, c.Client(hostB), api.HealthRequest{Host: hostA})
			cancel()
			if err == nil && len(list) == 1 && list[0].State == want {
				t.Logf("%s after %v", want, time.Since(began).Round(time.Millisecond))
				return
			}
			time.Sleep(50 * time.Millisecond)
		}
		t.Fatalf("%s reports the health of %s as %+v, %v; want %s%s", hostB, hostA, list, err, want, c.Logs())
	}
	await(health.OK)
	must(t, c.WarnOfDisk(hostA, DiskReadOnly))
	await(health.Failing)
	for _, host := range []string{hostA, hostB} {
		_, err := c.Wait(30*time.Second, "an alarm on "+host, func(s api.Status) bool {
			a, active := s.Alarm(api.AlarmID("hardware.nvme_damage"))
			return s.Host == host && active && a.Subject == api.Subject{Host: hostA, Component: "nvme0"} &&
				a.Priority == api.PriorityHigh &&
				strings.Count(a.Text, "nvme0: the disk is read-only") == 1
		})
		must(t, err)
	}
	c.expectRefusal("has no such finding", hostB, "host", "accept", hostA, "nvme1")
	c.expect("no longer counts", hostB, "host", "accept", hostA, "nvme0", "--reason", "test")
	await(health.OK)
	c.expect("accepted  nvme0", hostB, "host", "show", hostA)
	c.expect("count again", hostB, "host", "accept", hostA, "nvme0", "--withdraw")
	await(health.Failing)
	must(t, c.WarnOfDisk(hostA, 0))
	await(health.OK)
}
