package qemu

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	. "bumpless/appliance/testbed"
)

func (c *testCluster) caFile() string { return filepath.Join(c.Options().Dir, "pki", "ca.crt") }

// evidence verifies a host's signed records against the CA certificate, as an auditor would.
func (c *testCluster) evidence(host string) evidence.Report {
	c.t.Helper()
	list, err := api.ListRecords.Call(within(c.t), c.Client(host), api.RecordsRequest{})
	must(c.t, err)
	authority, err := evidence.Authority(c.caFile())
	must(c.t, err)
	r, err := evidence.Verify(list, authority, nil)
	must(c.t, err)
	return r
}

func TestE2EMoveDrillAndPowerDrillPass(t *testing.T) {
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
	last := runDrill(t, c.Client(hostB), api.DrillRequest{Kind: "move", Target: guest1, Reason: "test"})
	if last.Outcome != "passed" {
		t.Fatalf("the drill ends with %+v", last)
	}
	c.since(from) // checks that only one instance ran
	// Each move in the drill also gets its own signed record, which the leader writes a little later.
	var report evidence.Report
	for end := time.Now().Add(30 * time.Second); len(report.Records) < 3 &&
		time.Now().Before(end); time.Sleep(time.Second) {
		report = c.evidence(WitnessHost)
	}
	if len(report.Records) != 3 || !report.Sound() {
		t.Fatalf("the witness has %d records, missing %q; want the drill and its two moves, sound",
			len(report.Records), report.Missing)
	}
	for _, r := range report.Records {
		t.Logf("%s  %s; signed by %v", r.ID, r.Summary(), r.SignedBy)
		if r.Verdict != evidence.Passed || r.Limits[0].By != WitnessHost {
			t.Errorf("record %s: verdict %q, blackout measured by %q; want passed, and the witness",
				r.ID, r.Conclusion(), r.Limits[0].By)
		}
	}
	c.auditorChecks(last.Record)
	c.losesPower()
}

// losesPower runs a power drill on the guest's host, and checks that the guest returns to that host.
func (c *testCluster) losesPower() {
	c.t.Helper()
	request := api.DrillRequest{Kind: "power", Target: hostA, Force: true, DryRun: true}
	// Repeat a dry run of the drill until it is accepted. The site must first verify that the configured BMC belongs to
	// this host.
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
		err := request.Endpoint().Call(within(c.t), c.Client(hostB), request, func(api.Progress) {})
		if err == nil {
			break
		}
		if time.Now().After(end) {
			c.t.Fatal(err)
		}
	}
	from := time.Now()
	request.DryRun = false
	if last := runDrill(c.t, c.Client(hostB), request); last.Outcome != "passed" {
		c.t.Fatalf("the drill ends with %+v", last)
	}
	if source := c.since(from).Source(); source != hostA {
		c.t.Errorf("after the drill the guest runs on %s; want %s", source, hostA)
	}
}

// auditorChecks exports the records with the CLI, and verifies them without a daemon.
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
	must(c.t, os.WriteFile(file, []byte(run(hostA, site, "history", "export")), 0o600))
	if out := run(hostB, "history", "verify", "--ca", c.caFile(), "--html", page, file); !strings.Contains(out,
		"3 of 3 records are sound") {
		c.t.Errorf("history verify prints %q; want 3 valid records", out)
	}
	if b, err := os.ReadFile(page); err != nil || !strings.Contains(string(b), id) {
		c.t.Errorf("the auditor's page has %d bytes, %v; want record %s in it", len(b), err, id)
	}
}
