package fake

import (
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// With `init --recover --absent HOST`, as with `confirm-off`, the operator asserts that the host is off. If that is
// false, a guest can run twice, so both commands need the role ENGINEER.
func TestE2EAnOperatorCannotRecoverAnIsolatedHost(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.issue("olga", api.Operator)
	must(t, c.Bed.Stall(hostB, LANA))
	must(t, c.Bed.Stall(hostB, LANB))
	c.status(hostB, "no leader", func(s api.Status) bool { return s.Leader == "" })
	out, err := c.Bed.Host(hostB).Exec(within(t), c.Options().Binary, "init", "--recover", "--absent", hostA,
		"--absent", WitnessHost,
		"--site", c.SiteFile(), "--host", hostB, "--cert", filepath.Join(c.PKIDir(), "olga.crt"))
	if want := "cluster/recover needs one of [ENGINEER]"; err == nil ||
		!strings.Contains(string(out)+err.Error(), want) {
		t.Errorf("init --recover as OPERATOR = %s, %v; want it refused with %q", out, err, want)
	}
	if len(c.trail("caller=olga")) == 0 {
		t.Error("no log names the user who tried it")
	}
}
