package qemu

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
	. "bumpless/appliance/testbed"
)

func (c *testCluster) authority() string { return filepath.Join(c.Options().Dir, "pki", "ca.crt") }

// evidence is what a host's records are worth to somebody who has the authority's certificate.
func (c *testCluster) evidence(host string) audit.Report {
	c.t.Helper()
	list, err := api.ListRecords.Call(within(c.t), c.Client(host), api.RecordsRequest{})
	must(c.t, err)
	authority, err := audit.Authority(c.authority())
	must(c.t, err)
	r, err := audit.Verify(list, authority)
	must(c.t, err)
	return r
}

func TestE2EADrillMovesAGuestAndOneCutsAHostsPower(t *testing.T) {
	c := newClusterWith(t, testBudget, DefaultTiming(), func(o *ClusterOptions) { o.Fences = true })
	_, err := c.Wait(time.Minute, "three votes", func(s api.Status) bool {
		votes := 0
		for _, h := range s.Hosts {
			if h.Votes {
				votes++
			}
		}
		return votes == 3 && s.Leader != ""
	})
	must(t, err)
	from := time.Now()
	last := drilled(t, c.Client(hostB), api.DrillRequest{Kind: "move", Target: guest1, Reason: "test"})
	if last.Outcome != "passed" {
		t.Fatalf("the drill ends with %+v", last)
	}
	c.since(from) // one copy
	// The moves have records of their own, which the leader writes a little later.
	var report audit.Report
	for end := time.Now().Add(30 * time.Second); len(report.Records) < 3 && time.Now().Before(end); time.Sleep(time.Second) {
		report = c.evidence(WitnessHost)
	}
	if len(report.Records) != 3 || !report.Sound() {
		t.Fatalf("the witness has %d records, missing %q; want the drill and its two moves, sound", len(report.Records), report.Missing)
	}
	for _, r := range report.Records {
		t.Logf("%s  %s; signed by %v", r.ID, r.Summary(), r.SignedBy)
		if broken := r.Broken(); len(broken) > 0 || r.Limits[0].By != WitnessHost {
			t.Errorf("record %s: not kept %q, silence measured by %q; want all kept, by the witness", r.ID, broken, r.Limits[0].By)
		}
	}
	c.auditorChecks(last.Record)
	c.losesPower()
}

// losesPower: the guest's host, which comes back and gets its guest again.
func (c *testCluster) losesPower() {
	c.t.Helper()
	order := api.DrillRequest{Kind: "power", Target: hostA, Force: true, DryRun: true}
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Second) { // until the fence device is known to be the host's
		err := order.Endpoint().Call(within(c.t), c.Client(WitnessHost), order, func(api.DrillLine) {})
		if err == nil {
			break
		}
		if time.Now().After(end) {
			c.t.Fatal(err)
		}
	}
	from := time.Now()
	order.DryRun = false
	if last := drilled(c.t, c.Client(WitnessHost), order); last.Outcome != "passed" {
		c.t.Fatalf("the drill ends with %+v", last)
	}
	if source := c.since(from).Source(); source != hostA {
		c.t.Errorf("afterwards the guest is heard from %s; want %s", source, hostA)
	}
}

// auditorChecks has the program export the records and check them without a daemon.
func (c *testCluster) auditorChecks(id string) {
	c.t.Helper()
	binary := c.Options().Binary
	run := func(host string, args ...string) string {
		c.t.Helper()
		out, err := c.Bed.Host(host).Exec(within(c.t), append([]string{binary}, args...)...)
		must(c.t, err)
		return string(out)
	}
	site := "--site=" + c.SiteFile()
	file, page := filepath.Join(c.Options().Dir, "records.jsonl"), filepath.Join(c.Options().Dir, "records.html")
	must(c.t, os.WriteFile(file, []byte(run(hostA, site, "records", "export")), 0o600))
	if out := run(hostB, "drill", "verify", "--ca", c.authority(), "--html", page, file); !strings.Contains(out, "3 of 3 records are sound") {
		c.t.Errorf("drill verify says %q; want 3 sound records", out)
	}
	if b, err := os.ReadFile(page); err != nil || !strings.Contains(string(b), id) {
		c.t.Errorf("the auditor's page has %d bytes, %v; want record %s in it", len(b), err, id)
	}
}
