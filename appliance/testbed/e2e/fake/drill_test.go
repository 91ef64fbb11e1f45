package fake

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/ha/plan"
)

// The two redundant guests run on the site's only two servers, so a stopped guest stays down until its own host is
// back.
func TestE2EDrillStopsAndRestoresAPartneredGuest(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Guests = []GuestOptions{FakeGuest(1, hostA), FakeGuest(2, hostB)}
		o.Guests[0].Group, o.Guests[1].Group = "main", "main"
	})
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostB, 2)
	from := time.Now()
	for _, r := range []api.DrillRequest{{Kind: "failover", Target: "prot1"}, {Kind: "hang", Target: hostA}} {
		stop := c.switchesOnAgain(hostA)
		last := runDrill(t, c.Client(hostB), r)
		stop()
		if last.Outcome != "passed" {
			t.Errorf("the drill %s ends with %+v", r.Kind, last)
		}
	}
	if n := c.Bed.WatchdogCuts(hostA); n != 1 {
		t.Errorf("the watchdog has reset host-a %d times; want once", n)
	}
	c.awaitFrame(hostA, 1)
	c.undisturbed(2, from)
	want := []plan.Cause{plan.CauseFirstStart, plan.CauseDrill, plan.CauseDrill}
	if got := c.startCauses(hostA, "prot1"); !slices.Equal(got, want) {
		t.Errorf("causes of the starts = %q; want %q", got, want)
	}
}

// The outage that the drill reports must agree with what the test bed saw on the station bus, and every form of the
// drill must show the same verdict.
func TestE2EFailoverDrillMeasuresTheWholeOutage(t *testing.T) {
	const boot = 5 * time.Second
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Guests[0].Settings.BootDelay = boot
		o.Guests[0].Streams = true
	})
	c.awaitFrame(hostA, 1)
	e2e.AwaitStream(t, c.Cluster, hostB, guest1, "on-time")
	drill := func() (output string, r evidence.Record, err error) {
		out, err := c.Bed.Host(hostB).Exec(t.Context(), c.Options().Binary, "--site", c.SiteFile(), "drill", "failover",
			guest1, "--force")
		list, listErr := api.ListRecords.Call(within(t), c.Client(hostB), api.RecordsRequest{})
		must(t, listErr)
		for _, e := range list {
			if one, _ := e.Record(); one.Kind == evidence.Drill {
				r = one
			}
		}
		return string(out), r, err
	}
	from := time.Now()
	out, r, err := drill()
	if err != nil || r.Verdict != evidence.Passed {
		t.Fatalf("the drill ends with %v and the verdict %q; want it passed:\n%s", err, r.Conclusion(), out)
	}
	gap, began := c.Observer.Between(FakeRef(1), from, time.Now()).LargestGap()
	l, tolerance := r.Limits[0], e2e.Limit(20*time.Millisecond)
	if gap < boot || time.UnixMicro(l.FromUs).Sub(began).Abs() > tolerance ||
		time.UnixMicro(l.ToUs).Sub(began.Add(gap)).Abs() > tolerance || *l.Measured < float64(boot.Milliseconds())-100 {
		t.Errorf("the record has %+v (%s); the listener saw a gap of %v from %d", l.Result, l, gap, began.UnixMicro())
	}

	// If a guest takes longer to boot than its boot_timeout_s, the drill treats it as not having come back.
	definition := c.expect("name: prot1", hostA, "guest", "export", guest1)
	definition = regexp.MustCompile(`(?m)^boot_timeout_s:.*\n`).ReplaceAllString(definition, "") + "boot_timeout_s: 1\n"
	definition = strings.Replace(definition, "boot_delay_ms=5000", "boot_delay_ms=3600000", 1)
	c.expect("changed", hostA, "guest", "edit", guest1, c.file("prot1.yaml", definition))
	out, r, err = drill()
	if err == nil || r.Verdict != evidence.Failed || r.Limits[0].Measured != nil {
		t.Errorf("the drill ends with %v, the verdict %q and %s; want it failed and not measured:\n%s", err, r.Verdict,
			r.Limits[0], out)
	}
	exported := c.file("records.jsonl", c.expect("payload", hostB, "history", "export"))
	c.expect("verdicts: 1 passed, 1 failed", hostB, "history", "verify", exported)
}

// A site can require a second user to approve each manually requested drill.
func TestE2EDrillWaitsForApprovalBySecondUser(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.EditSite = func(site string) string { return site + "drill_approval_s: 60\n" }
	})
	c.awaitFrame(hostA, 1)
	r := api.DrillRequest{Kind: "link", Target: hostB}
	var last api.Progress
	must(t, r.Endpoint().Call(t.Context(), c.Client(hostA), r, func(l api.Progress) {
		t.Log(l.Text)
		last = l
		if l.Approve == "" {
			return
		}
		var refused *api.Refusal
		if _, err := api.ApproveDrill.Call(within(t), c.Client(hostA),
			api.ApproveRequest{ID: l.Approve}); !errors.As(err, &refused) || refused.Code != "not-approved" {
			t.Errorf("approval by the user who requested the drill = %v; want it refused", err)
		}
		a, err := api.ApproveDrill.Call(within(t), c.Client(hostB), api.ApproveRequest{ID: l.Approve})
		must(t, err)
		t.Log(a.Text)
	}))
	if last.Outcome != "passed" {
		t.Fatalf("the drill ends with %+v", last)
	}
	list, err := api.ListRecords.Call(within(t), c.Client(hostB), api.RecordsRequest{ID: last.Record})
	must(t, err)
	signed, err := list[0].Record()
	must(t, err)
	if a := signed.ApprovedBy; signed.RequestedBy.Name != "root@"+hostA || a == nil || a.Name != "root@"+hostB {
		t.Errorf("requested by %+v, approved by %+v; want root of host-a and of host-b", signed.RequestedBy, a)
	}
}

// switchesOnAgain boots the host whenever it is off, as a reset does, until stop is called.
func (c *fakeCluster) switchesOnAgain(host string) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			if c.Bed.Host(host).On() {
				continue
			}
			if err := c.PowerOn(host); err != nil {
				c.t.Log("booting the host failed; retrying:", err)
			}
		}
	}()
	return func() { cancel(); <-ended }
}
