package fake

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// With `site recover --absent HOST`, as with `host confirm-off`, the operator asserts that the host is off. If that is
// false, a guest can run twice, so both commands need the role ENGINEER.
func TestE2EAnOperatorCannotRecoverAnIsolatedHost(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.issue("olga", api.Operator)
	must(t, c.Bed.Stall(hostB, LANA))
	must(t, c.Bed.Stall(hostB, LANB))
	c.status(hostB, "no leader", func(s api.Status) bool { return s.Leader == "" })
	out, err := c.Bed.Host(hostB).Exec(within(t), c.Options().Binary, "site", "recover", "--absent", hostA,
		"--absent", WitnessHost,
		"--site", c.SiteFile(), "--host", hostB, "--cert", filepath.Join(c.PKIDir(), "olga.crt"))
	if want := "cluster/recover needs one of [ENGINEER]"; err == nil ||
		!strings.Contains(string(out)+err.Error(), want) {
		t.Errorf("site recover as OPERATOR = %s, %v; want it refused with %q", out, err, want)
	}
	if len(c.trail("caller=olga")) == 0 {
		t.Error("no log names the user who tried it")
	}
}

// host-a continues alone with `site recover` while the other two hosts are off. They then boot with their old
// Raft log, and start the guest again before they reach host-a.
func TestE2EHostsThatReturnWithAReplacedLogLeaveOneCopy(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Guests = []GuestOptions{FakeGuest(1, hostB)} })
	c.awaitFrame(hostB, 1)
	c.status(hostA, "three votes", func(s api.Status) bool { return votes(s) == 3 })
	must(t, c.Bed.PowerCut(hostB))
	must(t, c.Bed.PowerCut(WitnessHost))
	c.status(hostA, "no leader", warned("the site has no leader"))
	_, err := api.Recover.Call(within(t), c.Client(hostA), api.RecoverRequest{Absent: []string{hostB, WitnessHost}})
	must(t, err)
	c.awaitFrame(hostA, 1)

	must(t, e2e.BothLANs(hostA, c.Bed.Stall))
	must(t, c.PowerOn(hostB))
	must(t, c.PowerOn(WitnessHost))
	c.awaitFrame(hostB, 1) // no host can prevent this second instance; see docs/howto/recover-quorum.md
	must(t, e2e.BothLANs(hostA, c.Bed.Heal))
	for _, host := range []string{hostB, WitnessHost} {
		c.status(host, "to give up its log", warned("the site has a newer Raft log"))
	}
	c.status(hostA, "three votes", func(s api.Status) bool { return votes(s) == 3 })
	c.status(hostB, "a lease", func(s api.Status) bool { return s.LeaseLeftS > 0 })
	from := time.Now()
	time.Sleep(2 * time.Second)
	c.undisturbed(1, from)
	if s := c.awaitFrame(hostA, 1); c.Observer.Between(FakeRef(1), from, s.At).MaxInstances() != 1 {
		t.Error("the instance from the superseded Raft log still runs after all hosts have rejoined")
	}
}
