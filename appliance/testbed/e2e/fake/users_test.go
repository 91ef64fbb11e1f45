package fake

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/identity/pki"
	. "bumpless/appliance/testbed"
	"bumpless/migrate/link"
)

// The default TCP ports of Raft and of the control API.
const logPort, apiPort = 7001, 7002

// plugInLaptop gives the test itself an address in one of the bed's networks.
func (c *fakeCluster) plugInLaptop(lan string) {
	c.t.Helper()
	must(c.t, IP("addr add", Address(200, lan)+"/24", "dev", lan))
}

// issue creates a user certificate with the given role.
func (c *fakeCluster) issue(name, role string) {
	c.t.Helper()
	a, err := pki.Open(c.PKIDir())
	must(c.t, err)
	must(c.t, a.Operator(name, role))
}

func (c *fakeCluster) tlsOf(owner string) *tls.Config {
	c.t.Helper()
	file := func(name string) string { return filepath.Join(c.PKIDir(), name) }
	config, err := link.Files{Cert: file(owner + ".crt"), Key: file(owner + ".key"), CA: file("ca.crt")}.Load()
	must(c.t, err)
	return config
}

// as returns a client that calls a host from the test's address in LAN A, with the certificate of a user or host.
func (c *fakeCluster) as(owner, host string) *rpc.Client {
	c.t.Helper()
	return rpc.NewClient(host, []string{Address(c.Bed.Host(host).Number, LANA)}, apiPort, c.tlsOf(owner))
}

// settled waits until the site is ready to accept every kind of request.
func (c *fakeCluster) settled() {
	c.t.Helper()
	c.awaitFrame(hostA, 1)
	c.awaitMembers()
}

// awaitMembers waits until every host knows that all hosts vote and who leads, and every server has a lease.
func (c *fakeCluster) awaitMembers() {
	c.t.Helper()
	for _, host := range c.Options().Hosts {
		c.status(host, "all votes, a leader and a lease", func(s api.Status) bool {
			return votes(s) == len(c.Options().Hosts) && s.Leader != "" && (host == WitnessHost || s.LeaseLeftS > 0)
		})
	}
}

func (c *fakeCluster) logOf(host string) string {
	b, _ := os.ReadFile(filepath.Join(c.Options().Dir, host, "daemon.log"))
	return string(b)
}

// trail returns all lines of the daemons' logs and of the site's events that contain text.
func (c *fakeCluster) trail(text string) (lines []string) {
	c.t.Helper()
	for _, host := range c.Options().Hosts {
		for line := range strings.Lines(c.logOf(host)) {
			if strings.Contains(line, text) {
				lines = append(lines, host+": "+strings.TrimSpace(line))
			}
		}
		events, _ := api.ListEvents.Call(within(c.t), c.Client(host), api.EventsRequest{})
		for _, e := range events {
			if line := e.By + " " + e.Role + ": " + e.Text; strings.Contains(line, text) {
				lines = append(lines, host+": event: "+line)
			}
		}
	}
	return lines
}
