//go:build knownbugs

package fake

import (
	"strings"
	"testing"

	. "bumpless/appliance/testbed"
)

// twoPartners configures the usual substation layout: main 1 and main 2 as partners on two servers.
func twoPartners(o *ClusterOptions) {
	o.Guests = []GuestOptions{FakeGuest(1, hostA), FakeGuest(2, hostB)}
	o.Guests[0].Group, o.Guests[1].Group = "bay-1", "bay-1"
}

func (c *fakeCluster) runAt(host string, words ...string) (string, error) {
	out, err := c.Bed.Host(host).Exec(within(c.t),
		append([]string{c.Options().Binary, "--site", c.SiteFile()}, words...)...)
	return string(out), err
}

// With partners_may_share, a failing disk moves main 1 to its partner's server. A drain for maintenance must be able
// to do the same. If that gets its own command or flag, use it here.
func TestE2EADrainOnTwoServersKeepsBothPartnersRunning(t *testing.T) {
	c := newFakeCluster(t, twoPartners)
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostB, 2)
	c.changeSiteFile(func(text string) string {
		return strings.Replace(text, "automation: {", "automation: {partners_may_share: true, ", 1)
	})
	if output, _ := c.runAt(hostA, "drain", hostA, "--dry-run"); strings.Contains(output,
		"runs on the only other server") {
		t.Error(output)
	}
}
