package web

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/station"
)

const password = "correct horse battery"

// withWebPage enables the web page, with an account for the engineer kim.
func withWebPage(t *testing.T) func(*testbed.ClusterOptions) {
	hash, err := config.HashPassword(password)
	e2e.Must(t, err)
	return func(o *testbed.ClusterOptions) {
		o.EditSite = func(text string) string {
			return text + fmt.Sprintf("management: {web: {enabled: true}}\n"+
				"access: {notice: [For authorised staff only.]}\n"+
				"users: [{name: kim, role: ENGINEER, password: %q}]\n", hash)
		}
	}
}

// linkTo returns a login link for host-a's page, as soon as the link's server answers.
func linkTo(t *testing.T, c *testbed.Cluster) (link api.WebLink) {
	var err error
	e2e.WaitFor(t, "the web page", func() bool {
		if link, err = api.GetWebLink.Call(e2e.Within(t), c.Client(e2e.HostA), api.Nothing{}); err != nil {
			return false
		}
		page, err := station.LogInWithLink(e2e.Within(t), link.Link)
		if err == nil {
			page.Close()
		}
		return err == nil
	})
	return link
}

// checkFingerprint compares the output of `bumpless site web` with the certificate that host-a serves.
func checkFingerprint(t *testing.T, c *testbed.Cluster) {
	host := c.Bed.Host(e2e.HostA)
	out, err := host.Exec(e2e.Within(t), c.Options().Binary, "--host-file", testbed.HostFile, "site", "web")
	e2e.Must(t, err)
	conn, err := tls.Dial("tcp", host.Management()+":443", &tls.Config{InsecureSkipVerify: true})
	e2e.Must(t, err)
	defer conn.Close()
	want := fmt.Sprintf("%X", sha256.Sum256(conn.ConnectionState().PeerCertificates[0].Raw))
	if !strings.Contains(strings.ReplaceAll(string(out), ":", ""), want) {
		t.Errorf("bumpless site web prints\n%s\nwant the fingerprint %s", out, want)
	}
}

// The guests of the fake QEMU cannot move, so the server is emptied by stopping its guest.
func TestE2EAnOperatorHandlesAnAlarmAndAMaintenance(t *testing.T) {
	b := openBrowser(t)
	main1, main2 := testbed.FakeGuest(1, e2e.HostA), testbed.FakeGuest(2, e2e.HostB)
	main1.Group, main2.Group = "line1", "line1"
	timing := testbed.DefaultTiming()
	// Chromium competes with the daemons for the CPUs, and this test is not about deadlines.
	timing.Lease, timing.Watchdog = 8*time.Second, 8*time.Second
	c := e2e.StartCluster(t, testbed.ClusterOptions{
		QEMU: e2e.Program(e2e.FakeQEMU), Kernel: "/dev/null", Initrd: "/dev/null", Timing: timing, Policy: "bumpless",
		Hosts: []string{e2e.HostA, e2e.HostB, testbed.WitnessHost}, MarginMs: 30, NoSampledValues: true,
		Guests: []testbed.GuestOptions{main1, main2, testbed.FakeGuest(3, e2e.HostA)},
	}, withWebPage(t))
	daemon := c.Client(e2e.HostA)
	b.url = strings.TrimSuffix(linkTo(t, c).URL, "/")
	checkFingerprint(t, c)

	b.must(b.Open(b.url + "/alarms"))
	b.await("For authorised staff only.")
	b.check("login")
	b.must(b.LogIn(b.url, "kim", password))
	b.await("Every bay is protected, and the site is fully redundant.")
	b.check("overview")
	for _, p := range pages {
		b.open(p.path)
		b.check(p.name)
	}

	b.open("/")
	b.must(c.Bed.Stall(e2e.HostB, testbed.LANB))
	const alarm = `[data-alarm="lan.path-lost"]`
	b.must(b.AwaitTrue(fmt.Sprintf("document.querySelector(%q)", alarm)))
	b.checkOnPhone("overview-alarm")
	page, err := station.LogInToPage(e2e.Within(t), b.url, "kim", password)
	b.must(err)
	defer page.Close()
	if alarms, err := page.Alarms(e2e.Within(t)); err != nil ||
		!slices.ContainsFunc(alarms, func(a station.PageAlarm) bool { return a.ID == "lan.path-lost" }) {
		t.Errorf("Alarms() = %v, %v; want lan.path-lost", alarms, err)
	}
	b.must(b.Press(alarm, "Acknowledge"))
	b.await("Acknowledged by kim")
	b.must(c.Bed.Heal(e2e.HostB, testbed.LANB))

	b.press("Take a server out of service")
	b.check("maintenance-hosts")
	b.must(b.Press("#host-host-b", "Plan"))
	b.await("Moves to host-a")
	b.checkOnPhone("maintenance-plan")
	b.must(b.Type("[name=reason]", "exchange a disk"))
	b.press("Drain host-b")
	b.await("Do not switch host-b off yet.")
	b.check("maintenance-draining")
	b.press("Cancel the maintenance")
	b.await("host-b is in service")

	_, err = c.Wait(time.Minute, "the cancelled move to end", func(s api.Status) bool {
		return s.Host == e2e.HostA && s.Guests[1].Move == "" && s.Guests[1].State() == "running"
	})
	b.must(err)
	_, err = api.StopGuest.Call(e2e.Within(t), daemon, api.PowerRequest{Guest: main2.Name})
	b.must(err)
	_, err = c.Wait(time.Minute, "the guest to stop", func(s api.Status) bool {
		return s.Host == e2e.HostA && s.Guests[1].State() == "stopped"
	})
	b.must(err)
	b.press("Plan a maintenance")
	b.must(b.Type("[name=reason]", "exchange a disk"))
	b.press("Drain host-b")
	b.await("You can switch host-b off.")
	b.checkOnPhone("maintenance-empty")
	b.must(c.Bed.PowerCut(e2e.HostB))
	b.await("host-b does not answer.")
	b.must(c.PowerOn(e2e.HostB))
	b.await("You can switch host-b off.") // which needs a leader
	b.press("Return host-b to service")
	b.await("host-b is in service")
	_, err = api.StartGuest.Call(e2e.Within(t), daemon, api.PowerRequest{Guest: main2.Name})
	b.must(err)
	b.await("The site is fully redundant.")
	b.check("maintenance-done")

	trails, err := api.ListAudit.Call(e2e.Within(t), daemon, api.AuditRequest{Host: e2e.HostA})
	b.must(err)
	var actions []string
	for _, e := range trails[0].Entries {
		if e.User == "kim" && strings.HasPrefix(e.Origin, "web "+testbed.StationAddress+":") {
			actions = append(actions, e.Action)
		}
	}
	for _, want := range []string{"web/login", "alarm/acknowledge", "host/drain", "operation/cancel", "host/resume"} {
		if !slices.Contains(actions, want) {
			t.Errorf("the audit trail has the actions %v from kim's browser; want %s", actions, want)
		}
	}
	_, err = api.EndSessions.Call(e2e.Within(t), daemon, api.EndSessionsRequest{User: "kim"})
	b.must(err)
	b.await("For authorised staff only.")
}
