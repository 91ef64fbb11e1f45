package fake

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

var internals = regexp.MustCompile(
	`(?i)\blease|log entry|placement cost|context (deadline|canceled)|(dial|read|write) (tcp|udp)|i/o timeout|\bEOF\b`)

func TestE2EBalanceAndPlainOutputAroundAFailingServer(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.EditSite = func(site string) string {
			return strings.Replace(site, "{restore: off}", "{restore: off, evacuate: advise}", 1)
		}
	})
	run := func(host, line string) string {
		t.Helper()
		out, err := c.cli(host, strings.Fields(line)...)
		out = fmt.Sprint(out, err)
		if t.Logf("%s# bumpless %s\n%s", host, line, out); internals.MatchString(out) {
			t.Errorf("%s prints %q; want words for an operator", line, internals.FindString(out))
		}
		return out
	}
	c.awaitFrame(hostA, 1)
	must(t, c.WarnOfDisk(hostA, DiskReadOnly))
	c.status(hostB, "a proposal for the operator", func(api.Status) bool {
		a, _ := api.Advise.Call(within(t), c.Client(hostB), api.Nothing{})
		return len(a.Proposals) > 0
	})
	c.expect("`bumpless balance` moves guest prot1 from host host-a to host host-b", hostB, "balance", "--dry-run")
	// The move begins, but the fake QEMU cannot complete it.
	if out := run(hostB, "balance"); !strings.Contains(out, "guest prot1 moves from host-a to host-b") {
		t.Errorf("balance = %s; want it to move prot1", out)
	}
	c.expect("does not monitor the station bus", WitnessHost, "guest", "show", guest1)

	must(t, c.Bed.PowerCut(hostB))
	c.status(hostA, "the loss of host-b", func(s api.Status) bool { return s.Unreachable(hostB) && s.Leader != "" })
	for _, line := range []string{"status", "alarm list --all", "guest list", "guest show", "host show", "history",
		"guest move prot1 host-b --dry-run", "host drain host-a --dry-run", "balance", "user list"} {
		run(hostA, line)
	}
}
