package fake

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
)

// laptop runs the command line on the management network, with its own folder of profiles.
type laptop struct {
	c   *fakeCluster
	dir string
}

// run runs a command line. input is its standard input.
func (l laptop) run(input, line string) (string, error) {
	cmd := exec.CommandContext(within(l.c.t), l.c.Options().Binary, strings.Fields(line)...)
	cmd.Env, cmd.Stdin = []string{"BUMPLESS_CONFIG_DIR=" + l.dir}, strings.NewReader(input)
	cmd.Dir = l.dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (l laptop) succeeds(input, line, want string) string {
	l.c.t.Helper()
	out, err := l.run(input, line)
	if err != nil || !strings.Contains(out, want) {
		l.c.t.Fatalf("%s = %s, %v; want %q", line, out, err, want)
	}
	return out
}

func (l laptop) fails(input, line, want string) {
	l.c.t.Helper()
	if out, err := l.run(input, line); err == nil || !strings.Contains(out, want) {
		l.c.t.Fatalf("%s = %s, %v; want it to fail with %q", line, out, err, want)
	}
}

// enrolledSite returns a site with an online CA, and a laptop on which its first user is logged in.
func enrolledSite(t *testing.T) (*fakeCluster, laptop) {
	c := blankCluster(t)
	created, err := c.Enrol()
	must(t, err)
	c.awaitMembers()
	l := laptop{c, t.TempDir()}
	login := "user login " + c.Bed.Host(hostA).Management() + " --user " + testbed.FirstUser
	l.fails(testbed.FirstPassword, login, created.Fingerprint)
	l.fails(testbed.FirstPassword, login+" --fingerprint SHA256:00", "no password was sent")
	l.succeeds(testbed.FirstPassword, login+" --fingerprint "+created.Fingerprint, "as anna (ENGINEER)")
	c.awaitCertificates("the CA's key on both servers", func(s api.Certificates) bool { return s.Hosts[1].Signs })
	return c, l
}

func (c *fakeCluster) awaitCertificates(what string, ok func(api.Certificates) bool) (s api.Certificates) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		var err error
		if s, err = api.GetCertificates.Call(within(c.t), c.Client(hostA), api.Nothing{}); err == nil && ok(s) {
			return s
		}
	}
	c.t.Fatalf("timeout waiting for %s: %+v", what, s)
	return s
}

func TestE2ELongUsersLogInAndAreManaged(t *testing.T) {
	c, anna := enrolledSite(t)
	const first, second = "the first password", "the second password"
	// The exit status depends on the findings.
	if out, _ := anna.run("", "doctor"); !strings.Contains(out, "host-b of test-bed") {
		t.Errorf("doctor on a laptop = %s; want the reports of the hosts", out)
	}
	anna.succeeds(first, "user add olga OPERATOR", "done")
	anna.succeeds(first, "user add rita RBACMNT", "done")
	anna.fails(first, "user add host-b VIEWER", "name of a host")
	anna.fails("", "user remove anna", "last ENGINEER")
	anna.fails("", "pki issue scraper HOST", "not a role")
	anna.succeeds("", "pki issue scraper VIEWER", "scraper.crt")
	anna.succeeds("", "user list --host witness", "anna")

	olga, copied, rita := laptop{c, t.TempDir()}, laptop{c, t.TempDir()}, laptop{c, t.TempDir()}
	login := "user login --yes " + c.Bed.Host(hostA).Management() + " --user "
	rita.succeeds(first, login+"rita", "RBACMNT")
	rita.fails(first, "user add mine OPERATOR", "needs the role ENGINEER")
	rita.fails(second, "user passwd anna", "needs the role ENGINEER")
	for range 5 {
		olga.fails(second, login+"olga", "password is wrong")
	}
	olga.fails(first, login+"olga", "locked")
	rita.succeeds("", "user unlock olga", "every host")
	olga.succeeds(first, login+"olga", "OPERATOR")
	must(t, os.CopyFS(copied.dir, os.DirFS(olga.dir)))

	current := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(current, []byte(first), 0o600))
	olga.fails(second, "user passwd rita", "another user's password")
	olga.fails(second, "user passwd", "present password")
	olga.succeeds(second, "user passwd --current-password-file "+current, "logged in again")
	olga.succeeds("", "status", hostB)
	copied.fails("", "status --host host-a", "bumpless user login")
	rita.succeeds("", "user remove olga", "done")
	olga.fails("", "status --host host-a", "bumpless user login")
	wantOnNoDisk(t, c, first, second, testbed.FirstPassword)

	key := filepath.Join(anna.dir, "sites", "test-bed", "user.pem")
	before, err := os.ReadFile(key)
	must(t, err)
	must(t, os.Chtimes(key, time.Time{}, time.Now().Add(-48*time.Hour)))
	must(t, c.Bed.PowerCut(hostA))
	anna.succeeds("", "status --json", `"host":"host-b"`)
	if after, err := os.ReadFile(key); err != nil || slices.Equal(after, before) {
		t.Errorf("a certificate of two days ago was not renewed: %v", err)
	}
	anna.succeeds("", "user logout", "logged out")
	anna.fails("", "status", "bumpless user login")
}

func TestE2ELongRenewalAndRotationDisturbNoGuest(t *testing.T) {
	c, anna := enrolledSite(t)
	idle := laptop{c, t.TempDir()}
	idle.succeeds(testbed.FirstPassword, "user login --yes --user anna "+c.Bed.Host(hostB).Management(), "logged in")
	c.addFirstGuest()
	logins := anna.succeeds("", "backup logins", "ssh-ed25519")

	from := time.Now()
	for _, host := range c.Options().Hosts {
		anna.succeeds("", "pki renew "+host, "has a new key")
	}
	must(t, c.Bed.PowerCut(testbed.WitnessHost))
	anna.succeeds("", "pki rotate-ca --no-wait", "the new CA is")
	anna.succeeds("", "pki status", "host witness does not answer")
	must(t, c.PowerOn(testbed.WitnessHost))
	s := c.awaitCertificates("the end of the rotation", func(s api.Certificates) bool { return s.CAs[1].Retired })
	for _, h := range s.Hosts {
		if h.Renewals != 2 || h.Signs == (h.Host == testbed.WitnessHost) {
			t.Errorf("%+v; want 2 renewals, and the CA's key only on a server", h)
		}
	}
	anna.succeeds("", "pki rotate-ca", "retired")
	idle.succeeds("", "backup logins", logins)
	c.awaitMembers()
	c.undisturbed(1, from)

	if list, err := api.ListRevocations.Call(within(t), c.Client(hostA), api.Nothing{}); err != nil || len(list) > 0 {
		t.Errorf("revocations = %v, %v; want none", list, err)
	}
	keys, err := filepath.Glob(filepath.Join(c.Bed.Host(testbed.WitnessHost).Dir, "*", "*", "*key"))
	more, _ := filepath.Glob(filepath.Join(c.Bed.Host(testbed.WitnessHost).Dir, "*", "*key")) // same pattern as above
	if keys = append(keys, more...); err != nil || len(keys) != 1 || filepath.Base(keys[0]) != "witness.key" {
		t.Errorf("the witness has the keys %v, %v; want only its own key", keys, err)
	}
}
