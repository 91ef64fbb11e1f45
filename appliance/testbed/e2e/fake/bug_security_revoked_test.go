//go:build knownbugs

package fake

import (
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// After a total power failure, one server boots before the others.
func TestE2EARevokedCertificateStaysRevokedWhenAHostStartsAlone(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.plugInLaptop(LANA)
	c.issue("eva", api.Engineer)
	c.revoke("eva", api.RevokeRequest{})
	for _, host := range c.Options().Hosts {
		c.refuses(host, "eva")
	}
	for _, host := range c.Options().Hosts {
		must(t, c.Bed.PowerCut(host))
	}
	must(t, c.PowerOn(hostB))
	time.Sleep(3 * time.Second)
	eva := c.as("eva", hostB)
	if _, err := api.GetStatus.Call(within(t), eva, api.Nothing{}); err != nil {
		return
	}
	t.Error("host-b answers a revoked certificate")
	if err := api.RemoveImage.Call(within(t), eva, api.ImageRequest{Image: "x", Local: true, DryRun: true},
		func(api.ImageLine) {}); err == nil {
		t.Error("host-b accepts an image request from the revoked certificate, which lets an ENGINEER create any file")
	}
	if a, err := api.Recover.Call(within(t), eva, api.InitRequest{Absent: []string{hostA, WitnessHost}}); err == nil {
		t.Errorf("host-b accepts a recover request from the revoked certificate: %s", a.Text)
	}
}
