package fake

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/setup"
	"bumpless/appliance/testbed"
)

// blankCluster returns three machines without certificates, configuration or daemon.
func blankCluster(t *testing.T) *fakeCluster {
	return newFakeCluster(t, func(o *testbed.ClusterOptions) { o.Blank, o.Timing = true, testbed.DefaultTiming() })
}

func wantFailure(t *testing.T, what string, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("%s: error = %v; want %q", what, err, text)
	}
}

func isIncomplete(s api.Status) bool {
	return slices.ContainsFunc(s.Alarms, func(a api.Alarm) bool { return a.ID == api.AlarmSiteIncomplete })
}

func TestE2EThreeBlankMachinesBecomeARedundantSite(t *testing.T) {
	c := blankCluster(t)
	created, err := c.CreateSite()
	must(t, err)
	server, witness := created.Tokens[0].Text, created.Tokens[1].Text
	c.status(hostA, "the alarm of an incomplete site", isIncomplete)

	_, err = c.RunSetup(hostB, "join", witness)
	wantFailure(t, "a witness's token on a server", err, "add --witness")
	must(t, c.Join(hostB, strings.ToLower(server)))
	if s := c.status(hostB, "a lease", func(s api.Status) bool { return s.LeaseLeftS > 0 }); votes(s) != 1 {
		t.Errorf("a site of two hosts has %d voters; want 1", votes(s))
	}
	_, err = c.Bed.Host(testbed.WitnessHost).Exec(within(t), c.Options().Binary, "join", server, "--host-file",
		testbed.HostFile, "--defaults", c.SiteFile(), "--name", hostB, "--no-start")
	wantFailure(t, "a used token", err, "another machine has used this token")

	must(t, c.Join(testbed.WitnessHost, witness))
	c.awaitMembers()
	c.status(hostA, "redundancy", func(s api.Status) bool { return s.Redundancy.Redundant && !isIncomplete(s) })

	for host, args := range map[string][]string{hostA: {"site", "create", "test-bed"}, hostB: {"join", server}} {
		if r, err := c.RunSetup(host, args...); err != nil || r.Outcome != setup.Unchanged || r.Host != host {
			t.Errorf("%s again on %s = %+v, %v; want it unchanged", args[0], host, r, err)
		}
	}
	wantOnNoDisk(t, c, server, witness, testbed.FirstPassword)
}

// wantOnNoDisk searches the hosts' disks, which also hold their logs and audit trails.
func wantOnNoDisk(t *testing.T, c *fakeCluster, secrets ...string) {
	t.Helper()
	for _, host := range c.Options().Hosts {
		must(t, filepath.WalkDir(c.Bed.Host(host).Dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return nil // a daemon may have removed the file
			}
			text, _ := os.ReadFile(path) // as above
			for _, secret := range secrets {
				if bytes.Contains(text, []byte(secret)) || bytes.Contains(text, []byte(strings.ToLower(secret))) {
					t.Errorf("%s has the secret %s", path, secret)
				}
			}
			return nil
		}))
	}
}
