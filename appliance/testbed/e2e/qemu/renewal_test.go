package qemu

import (
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/testbed"
)

func TestE2ELongGuestMovesAfterARenewalAndARotation(t *testing.T) {
	c := launchCluster(t, testBudget, testbed.DefaultTiming(), lightLoad,
		func(o *testbed.ClusterOptions) { o.Blank = true })
	_, err := c.Enrol()
	must(t, err)
	await := func(what string, ok func(api.Certificates) bool) {
		waitFor(t, what, func() bool {
			s, err := api.GetCertificates.Call(within(t), c.Client(hostA), api.Nothing{})
			return err == nil && ok(s)
		})
	}
	await("the CA's key on both servers", func(s api.Certificates) bool { return len(s.Hosts) == 3 && s.Hosts[1].Signs })
	site, err := config.Load(c.SiteFile())
	must(t, err)
	_, err = api.AddGuest.Call(within(t), c.Client(hostA), api.GuestRequest{Definition: string(site.Guests[0].YAML())})
	must(t, err)
	c.verified(hostA)
	from := time.Now()

	for _, host := range []string{hostA, hostB} {
		_, err := api.RenewCertificate.Call(within(t), c.Client(host), api.RenewRequest{Host: host})
		must(t, err)
	}
	c.moved(hostB)
	c.verified(hostB)

	_, err = api.RotateCA.Call(within(t), c.Client(hostA), api.RotateRequest{})
	must(t, err)
	await("the end of the rotation", func(s api.Certificates) bool { return len(s.CAs) == 2 && s.CAs[1].Retired })
	c.moved(hostA)
	c.verified(hostA)
	c.since(from)
}
