package fake

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/pki"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/ha/replicated"
)

// The only server of a site is lost with its pinned guest. The witnesses may neither confirm that nor retire it, so
// the new machine joins first, and does both.
func TestE2ELongOnlyServerIsReplacedFromItsSuccessor(t *testing.T) {
	const spare, witness2 = "spare", WitnessHost + "-2"
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Hosts, o.Off = []string{hostA, WitnessHost, witness2, spare}, true
		o.EditSite = func(s string) string {
			return s[:strings.Index(s, "  - name: "+spare)] + s[strings.Index(s, "guests:"):] + "    failover: pinned\n"
		}
	})
	for _, host := range []string{hostA, WitnessHost, witness2} {
		must(t, c.StartDaemon(host))
	}
	must(t, c.Bootstrap())
	c.awaitFrame(hostA, 1)
	c.status(hostA, "three votes", func(s api.Status) bool { return votes(s) == 3 })
	replace := func(on string) error {
		_, err := api.ReplaceHost.Call(within(t), c.Client(on), api.MemberRequest{Host: hostA})
		return err
	}
	if err := replace(hostA); err == nil || !strings.Contains(err.Error(), "answers") {
		t.Fatalf("replacing the running machine = %v; want it refused", err)
	}
	old, err := pki.SerialOf(c.PKIDir() + "/" + hostA + ".crt")
	must(t, err)
	c.awaitShell(hostA, "test -e "+c.claimFile(hostA))

	must(t, c.Bed.PowerCut(hostA))
	must(t, c.RenewCertificate(hostA))
	c.shell(spare, "ip addr flush dev lana; ip addr flush dev lanb; ip addr add "+Address(1, LANA)+
		"/24 dev lana; ip addr add "+Address(1, LANB)+"/24 dev lanb; "+
		"mount --bind "+c.Bed.StripSocket(spare)+" "+c.Bed.StripSocket(hostA))
	_, err = c.Bed.Host(spare).StartDaemon(within(t), c.Options().Binary, "run", "--host-file", HostFile, "--host", hostA)
	must(t, err)
	await := func(what string, ok func(api.Status) bool) { // the spare's status has the name host-a
		t.Helper()
		e2e.WaitFor(t, what, func() bool {
			s, err := api.GetStatus.Call(within(t), c.Client(spare), api.Nothing{})
			return err == nil && ok(s)
		})
	}
	await("the new machine to join", func(s api.Status) bool { return s.Leader != "" && votes(s) == 3 })
	if err := replace(spare); err == nil {
		t.Fatal("the old machine was retired while it may still run the guest")
	}
	e2e.WaitFor(t, "confirm-off to be accepted", func() bool {
		_, err := api.ConfirmOff.Call(within(t), c.Client(spare), api.HostRequest{Host: hostA})
		return err == nil
	})
	c.awaitFrame(spare, 1)
	must(t, replace(spare))
	var revoked replicated.Revocations
	e2e.WaitFor(t, "a revocation", func() bool {
		revoked, err = api.ListRevocations.Call(within(t), c.Client(WitnessHost), api.Nothing{})
		return err == nil && len(revoked) > 0
	})
	if len(revoked) != 1 || revoked[0].Serial != old {
		t.Errorf("revoked are %v; want only the old certificate %s", revoked, old)
	}
	await("a lease", func(s api.Status) bool { return s.LeaseLeftS > 0 })
	c.awaitFrame(spare, 1)
}
