package fake

import (
	"archive/zip"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// remotely returns args with the flags with which a user's laptop reaches host-a.
func (c *fakeCluster) remotely(user string, args ...string) []string {
	return append([]string{"--host", hostA, "--cert", filepath.Join(c.PKIDir(), user+".crt")}, args...)
}

func TestE2ELongCommissioningKeepsTheBayProtected(t *testing.T) {
	e2e.OnDisk(t) // the doctor reports a state folder on a tmpfs
	c := newFakeCluster(t, supervisedPartners(3*time.Second, 3*time.Second), func(o *ClusterOptions) {
		o.Kernel, o.Initrd = o.Binary, o.Binary
	})
	c.issue("erin", api.Engineer)
	c.issue("vera", api.Viewer)
	page := filepath.Join(c.Options().Dir, "report.html")
	c.expectRefusal("vera has the role VIEWER", WitnessHost, c.remotely("vera", "site", "commission", "--out", page)...)
	t.Log(c.expect("STOPS prot2", WitnessHost, c.remotely("erin", "site", "commission", "--dry-run")...))

	from := time.Now()
	stop := c.switchesOnAgain(hostA)
	args := c.remotely("erin", "--site", c.SiteFile(), "site", "commission", "--yes", "--out", page,
		"--skip", "move,link:host-b,hang:host-b") // the fake QEMU cannot move a guest
	out, err := c.Bed.Host(WitnessHost).Exec(t.Context(), append([]string{c.Options().Binary}, args...)...)
	stop()
	if t.Logf("%s", out); err != nil {
		t.Fatalf("commission = %v; want it passed", err)
	}
	seen := slices.Concat(c.Observer.Between(FakeRef(1), from, time.Now()), c.Observer.Between(FakeRef(2), from, time.Now()))
	slices.SortFunc(seen, func(a, b Sighting) int { return a.At.Compare(b.At) })
	if gap, at := seen.LargestGap(); gap > e2e.Limit(time.Second) {
		t.Errorf("no protection sent frames for %v at %v", gap, at)
	}

	var results []string
	for _, check := range c.awaitRecord(hostB, evidence.Acceptance).Acceptance.Of(evidence.TopicDrill) {
		if check.Result != evidence.CheckSkipped {
			results = append(results, fmt.Sprint(check.Subject, " ", check.Result))
		}
	}
	want := []string{"link host-a passed", "failover prot1 passed", "failover prot2 passed", "hang host-a passed"}
	if !slices.Equal(results, want) {
		t.Errorf("the report has the drills %q; want %q", results, want)
	}
	c.expect("0 failed, 0 not measured", hostB, "history", "verify", strings.TrimSuffix(page, ".html")+".jsonl")
	html, err := os.ReadFile(page)
	if err != nil || !strings.Contains(string(html), "Verdict: passed") {
		t.Errorf("the page is %s, %v; want the verdict", html, err)
	}
}

func TestE2ELongSupportBundleHasNoSecretsAndNeedsNoQuorum(t *testing.T) {
	const marker = "S3CR3T-marker"
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.EditSite = func(site string) string {
			return strings.Replace(site, "    budget_ms:", "    oem_strings: ["+marker+"]\n    budget_ms:", 1) + accounts
		}
	})
	c.awaitFrame(hostA, 1)
	secrets := []string{marker, "cBg8D2DungRB9k76szThf5ehfyBz991ay6PT8Srwk4M"}
	keys, err := filepath.Glob(filepath.Join(c.PKIDir(), "*key"))
	must(t, err)
	for _, path := range keys {
		key, err := os.ReadFile(path)
		must(t, err)
		secrets = append(secrets, strings.Split(string(key), "\n")[1])
	}
	for _, host := range c.Options().Hosts {
		// The journal is the daemon's real log. TPM state and each file of an instance, such as its console, get a marker.
		_, err := c.Bed.Host(host).Exec(within(t), "sh", "-ec", fmt.Sprintf(`mount -t tmpfs none /usr/local/bin
			printf '#!/bin/sh\nexec cat %s\n' >/usr/local/bin/journalctl; chmod +x /usr/local/bin/journalctl
			mkdir -p %[2]s/state/guests/old/tpm; echo %[3]s >%[2]s/state/guests/old/tpm/tpm2-00.permall
			for f in $(find /run/bumpless -type f -name '*.log'); do echo %[3]s >>$f; done`,
			filepath.Join(c.Bed.Host(host).Dir, "daemon.log"), DiskDir, marker))
		must(t, err)
	}
	path := filepath.Join(c.Options().Dir, "bundle.zip")
	check := func(want map[string]string) {
		t.Helper()
		archive, err := zip.OpenReader(path)
		must(t, err)
		defer archive.Close()
		for _, f := range archive.File {
			r, err := f.Open()
			must(t, err)
			text, err := io.ReadAll(r)
			must(t, err)
			for _, secret := range secrets {
				if strings.Contains(string(text), secret) {
					t.Errorf("%s has the secret %s", f.Name, secret)
				}
			}
			if strings.Contains(string(text), want[f.Name]) {
				delete(want, f.Name)
			}
		}
		if len(want) > 0 {
			t.Errorf("the bundle lacks %q", want)
		}
	}
	c.issue("olga", api.Operator)
	c.expectRefusal("olga has the role OPERATOR", WitnessHost, c.remotely("olga", "site", "support-bundle", path)...)
	t.Log(c.expect("saved", hostA, "site", "support-bundle", path))
	check(map[string]string{
		"README.txt": "0 problems", "host-a/config.yaml": "name: alice", "host-b/daemon.log": "msg=start",
		"witness/doctor.json": "certificates", "host-b/events.json": guest1, "witness/version.txt": "bumpless",
	})

	must(t, c.Bed.PowerCut(hostB))
	must(t, c.Bed.Host(WitnessHost).KillDaemon(within(t)))
	bundle := func(host string) {
		out, err := c.Bed.Host(host).Exec(t.Context(), c.Options().Binary, "--host-file", HostFile,
			"site", "support-bundle", path)
		t.Logf("%s", out)
		must(t, err)
	}
	bundle(hostA)
	check(map[string]string{"README.txt": "host-b: its files are missing", "host-a/status.json": hostA})
	bundle(WitnessHost)
	check(map[string]string{"README.txt": "the daemon does not answer", "witness/daemon.log": "msg=start"})
}
