package testbed

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/audit"
)

// drilled runs a drill to its end.
func drilled(t *testing.T, k *rpc.Client, r api.DrillRequest) (last api.DrillLine) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	began := time.Now()
	must(t, k.Drill(ctx, api.Caller{}, r, func(l api.DrillLine) {
		t.Logf("%5.1f s  %s", time.Since(began).Seconds(), l.Text)
		last = l
	}))
	return last
}

func (c *testCluster) authority() string { return filepath.Join(c.options.Dir, "pki", "ca.crt") }

// evidence is what a host's records are worth to somebody who has the authority's certificate.
func (c *testCluster) evidence(host string) audit.Report {
	c.t.Helper()
	list, err := c.Client(host).Records(within(c.t), api.RecordsRequest{})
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
		err := c.Client(WitnessHost).Drill(within(c.t), api.Caller{}, order, func(api.DrillLine) {})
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
	binary, err := program()
	must(c.t, err)
	run := func(host string, args ...string) string {
		c.t.Helper()
		out, err := c.Bed.Host(host).Exec(within(c.t), append([]string{binary}, args...)...)
		must(c.t, err)
		return string(out)
	}
	site := "--site=" + c.SiteFile()
	file, page := filepath.Join(c.options.Dir, "records.jsonl"), filepath.Join(c.options.Dir, "records.html")
	must(c.t, os.WriteFile(file, []byte(run(hostA, site, "records", "export")), 0o600))
	if out := run(hostB, "drill", "verify", "--ca", c.authority(), "--html", page, file); !strings.Contains(out, "3 of 3 records are sound") {
		c.t.Errorf("drill verify says %q; want 3 sound records", out)
	}
	if b, err := os.ReadFile(page); err != nil || !strings.Contains(string(b), id) {
		c.t.Errorf("the auditor's page has %d bytes, %v; want record %s in it", len(b), err, id)
	}
}

// Partners on the only two servers: what stops stays down until its host is back.
func TestE2EADrillStopsAGuestWhosePartnerWorksAndFindsItAgain(t *testing.T) {
	c := newStandinCluster(t, func(o *ClusterOptions) {
		o.Guests = []GuestOptions{StandinGuest(1, hostA), StandinGuest(2, hostB)}
		o.Guests[0].Group, o.Guests[1].Group = "main", "main"
	})
	c.heardFrom(hostA, 1)
	c.heardFrom(hostB, 2)
	from := time.Now()
	for _, r := range []api.DrillRequest{{Kind: "failover", Target: "prot1"}, {Kind: "hang", Target: hostA}} {
		stop := c.switchesOnAgain(hostA)
		last := drilled(t, c.Client(WitnessHost), r)
		stop()
		if last.Outcome != "passed" {
			t.Errorf("the drill %s ends with %+v", r.Kind, last)
		}
	}
	if n := c.Bed.WatchdogCuts(hostA); n != 1 {
		t.Errorf("the watchdog has reset host-a %d times; want once", n)
	}
	c.heardFrom(hostA, 1)
	c.undisturbed(2, from)
}

// A site may demand a second person for each drill that somebody orders.
func TestE2EADrillWaitsForASecondPerson(t *testing.T) {
	c := newStandinCluster(t, func(o *ClusterOptions) {
		o.EditSite = func(site string) string { return site + "drill_approval_s: 60\n" }
	})
	c.heardFrom(hostA, 1)
	r := api.DrillRequest{Kind: "link", Target: hostB}
	var last api.DrillLine
	must(t, c.Client(hostA).Drill(t.Context(), api.Caller{}, r, func(l api.DrillLine) {
		t.Log(l.Text)
		last = l
		if l.Approve == "" {
			return
		}
		var refused *api.Refusal
		if _, err := c.Client(hostA).ApproveDrill(within(t), api.Caller{}, api.ApproveRequest{ID: l.Approve}); !errors.As(err, &refused) || refused.Code != "not-approved" {
			t.Errorf("who ordered the drill approves it: %v; want that refused", err)
		}
		a, err := c.Client(hostB).ApproveDrill(within(t), api.Caller{}, api.ApproveRequest{ID: l.Approve})
		must(t, err)
		t.Log(a.Text)
	}))
	if last.Outcome != "passed" {
		t.Fatalf("the drill ends with %+v", last)
	}
	list, err := c.Client(hostB).Records(within(t), api.RecordsRequest{ID: last.Record})
	must(t, err)
	signed, err := list[0].Record()
	must(t, err)
	if a := signed.ApprovedBy; signed.RequestedBy.Name != "root@"+hostA || a == nil || a.Name != "root@"+hostB {
		t.Errorf("ordered by %+v, approved by %+v; want root of host-a and of host-b", signed.RequestedBy, a)
	}
}

// switchesOnAgain boots the host whenever it is off, as a reset does, until stop is called.
func (c *standinCluster) switchesOnAgain(host string) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			if c.Bed.Host(host).On() {
				continue
			}
			if err := c.PowerOn(host); err != nil {
				c.t.Log("the reset fails, and is tried again:", err)
			}
		}
	}()
	return func() { cancel(); <-ended }
}
