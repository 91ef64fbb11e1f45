package fake

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/flows/setup"
	"bumpless/appliance/identity/pki"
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
	if s := c.status(hostA, "the alarm of an incomplete site", isIncomplete); s.Redundancy.Redundant {
		t.Error("a site of one host is redundant")
	}

	_, err = c.RunSetup(hostB, "site", "join", witness)
	wantFailure(t, "a witness's token on a server", err, "add --witness")
	must(t, c.Join(hostB, strings.ToLower(server)))
	if s := c.status(hostB, "a lease", func(s api.Status) bool { return s.LeaseLeftS > 0 }); votes(s) != 1 {
		t.Errorf("a site of two hosts has %d voters; want 1", votes(s))
	}
	_, err = c.Bed.Host(testbed.WitnessHost).Exec(within(t), c.Options().Binary, "site", "join", server, "--host-file",
		testbed.HostFile, "--defaults", c.SiteFile(), "--name", hostB, "--no-start")
	wantFailure(t, "a used token", err, "another machine has used this token")

	wantATokenToEndWithItsCreatorsPassword(t, c)

	// The witness has the files of a server that it once was.
	keys := filepath.Join(c.Bed.Host(testbed.WitnessHost).Dir, "pki")
	former := pki.Online{Dir: keys, Host: testbed.WitnessHost}
	must(t, former.Create("former"))
	old, err := former.Certificate()
	must(t, err)
	must(t, c.Join(testbed.WitnessHost, witness))
	own, err := former.Certificate()
	must(t, err)
	if left, _ := filepath.Glob(keys + "/*.ca-key"); len(left) > 0 || own.Equal(old) ||
		bytes.Equal(own.RawSubjectPublicKeyInfo, old.RawSubjectPublicKeyInfo) {
		t.Errorf("the witness has kept its former key, or the keys %q of a CA", left)
	}
	c.awaitMembers()
	c.status(hostA, "redundancy", func(s api.Status) bool { return s.Redundancy.Redundant && !isIncomplete(s) })

	for host, args := range map[string][]string{hostA: {"site", "create", "test-bed"}, hostB: {"site", "join", server}} {
		if r, err := c.RunSetup(host, args...); err != nil || r.Outcome != setup.Unchanged || r.Host != host {
			t.Errorf("%s again on %s = %+v, %v; want it unchanged", args[0], host, r, err)
		}
	}
	_, err = c.RunSetup(hostA, "site", "join", server)
	wantFailure(t, "a token on a host that has not used it", err, "has not used the token")
	wantOnNoDisk(t, c, server, witness, testbed.FirstPassword)
}

func wantATokenToEndWithItsCreatorsPassword(t *testing.T, c *fakeCluster) {
	t.Helper()
	ca := pki.Online{Dir: filepath.Join(c.Bed.Host(hostA).Dir, "pki"), Host: hostA}
	key, request, err := pki.NewRequest()
	must(t, err)
	cert, err := ca.IssueClient(request, testbed.FirstUser, api.Engineer)
	must(t, err)
	base := filepath.Join(c.Options().Dir, testbed.FirstUser)
	must(t, errors.Join(os.WriteFile(base+".crt", cert, 0o600), os.WriteFile(base+".key", key, 0o600)))
	out, err := c.Bed.Host(testbed.WitnessHost).Exec(within(t), c.Options().Binary, "host", "token", "--json", "--site",
		c.SiteFile(), "--host", hostA, "--cert", base+".crt", "--ca", filepath.Join(ca.Dir, pki.TrustFile))
	must(t, err)
	var created struct{ Token api.NewToken }
	must(t, json.Unmarshal(out, &created))
	_, err = api.SetPassword.Call(within(t), c.Client(hostA),
		api.AccountRequest{User: testbed.FirstUser, Password: "the laptop was stolen"})
	must(t, err)
	_, err = c.Bed.Host(testbed.WitnessHost).Exec(within(t), c.Options().Binary, "site", "join", created.Token.Text,
		"--host-file",
		testbed.HostFile, "--defaults", c.SiteFile(), "--name", hostB, "--no-start")
	wantFailure(t, "a token from before the change of a password", err, "the account that has created it")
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
