package qemu

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/protection"
	"bumpless/migrate/migratorapi"
)

// testBudget is the guests' downtime budget. If the tests check exact time limits (SpeedChecks), it is four times the
// demo's budget, since even an idle machine may not schedule a process for 170 ms. Otherwise it is long enough for a
// busy machine.
var testBudget = min(e2e.Limit(1200*time.Millisecond), 3*time.Second)

// testCluster is a cluster whose guest prot1 runs on host-a and has verified
// its memory.
type testCluster struct {
	*Cluster
	t        *testing.T
	settings protection.Settings
}

func newTestCluster(t *testing.T, more ...func(*ClusterOptions)) *testCluster {
	t.Helper()
	return newClusterWith(t, testBudget, DefaultTiming(), more...)
}

// lightLoad gives the guest little work, unless speed is checked. With its default load an emulated guest needs most of
// a CPU, and on a busy machine it never finishes verifying its memory.
func lightLoad(o *ClusterOptions) {
	if !e2e.SpeedChecks {
		o.NoSampledValues = true
		o.Guests[0].Settings = lightened(o.Guests[0].Settings)
	}
}

// lightened returns the settings with less work. The guest still dirties 1000 pages per second.
func lightened(s protection.Settings) protection.Settings {
	s.GoosePeriod, s.DiskWritesPerS = 50*time.Millisecond, 20
	s.Dirty = []protection.Region{
		{Name: "hot", MiB: 1, PagesPerS: 100, WriteBytes: protection.PageSize},
		{Name: "warm", MiB: 4, PagesPerS: 900, WriteBytes: 64},
	}
	return s
}

func newClusterWith(t *testing.T, budget time.Duration, timing Timing, more ...func(*ClusterOptions)) *testCluster {
	t.Helper()
	c := launchCluster(t, budget, timing, more...)
	c.verified(hostA)
	return c
}

// newEmptyCluster returns a cluster without guests in which all hosts vote.
func newEmptyCluster(t *testing.T) *testCluster {
	t.Helper()
	return launchCluster(t, testBudget, DefaultTiming(), func(o *ClusterOptions) { o.Guests = nil })
}

// launchCluster starts a cluster with the guest prot1, and does not wait for the guest.
func launchCluster(t *testing.T, budget time.Duration, timing Timing, more ...func(*ClusterOptions)) *testCluster {
	t.Helper()
	s := protection.Defaults()
	o := ClusterOptions{
		Kernel:          guestFile(t, "guest-vmlinuz"),
		Initrd:          guestFile(t, "guest-initrd"),
		Hosts:           []string{hostA, hostB, WitnessHost},
		Timing:          timing,
		LinkBitsPerS:    1_000_000_000,
		Policy:          "bumpless",
		MarginMs:        100,
		ResumeLatencyMs: ResumeLatencyMs,
		Guests: []GuestOptions{
			{Name: guest1, MemoryMiB: 160, BudgetMs: int(budget.Milliseconds()), Preferred: hostA, Settings: s},
		},
	}
	c := startCluster(t, o, more...)
	if guests := c.Options().Guests; len(guests) > 0 {
		s = guests[0].Settings
	}
	return &testCluster{Cluster: c, t: t, settings: s}
}

// verified waits until the guest runs on the given host and has verified all its memory there.
func (c *testCluster) verified(host string) Sighting {
	c.t.Helper()
	from := time.Now()
	start, err := c.Observer.Wait(c.settings.GocbRef, 2*time.Minute, func(s Sighting) bool {
		return s.At.After(from) && s.Source == host
	})
	must(c.t, err)
	last, err := c.Observer.Wait(c.settings.GocbRef, time.Minute, func(s Sighting) bool {
		return s.Report.VerifyPasses >= start.Report.VerifyPasses+2
	})
	must(c.t, err)
	if last.Report.CorruptPages != 0 || last.Source != host {
		c.t.Fatalf("the guest on %s reports %+v; want no corrupt page, on %s", last.Source, last.Report, host)
	}
	return last
}

// since returns the guest's frames since the given time. It ends the test if two hosts sent them at the same moment.
func (c *testCluster) since(from time.Time) Sightings {
	c.t.Helper()
	seen := c.Observer.Between(c.settings.GocbRef, from, time.Now())
	if n := seen.MaxInstances(); n != 1 {
		c.t.Fatalf("%d instances of the guest ran at the same moment", n)
	}
	return seen
}

// mustRun runs a bumpless command on a host, and ends the test if it fails.
func (c *testCluster) mustRun(host string, words ...string) {
	c.t.Helper()
	out, err := c.bumpless(host, words...)
	if err != nil {
		c.t.Fatalf("bumpless %s: %v", strings.Join(words, " "), err)
	}
	c.t.Logf("$ bumpless %s\n%s", strings.Join(words, " "), out)
}

// followMove calls start to request a move or a drain, waits for it to finish and returns the final progress report.
func (c *testCluster) followMove(
	host string, start func(context.Context, *rpc.Client) (api.Accepted, error),
) api.Progress {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	k := c.Client(host)
	accepted, err := start(ctx, k)
	must(c.t, err)
	r := api.OperationRequest{ID: accepted.Operation}
	var last api.Progress
	must(c.t, api.WatchOperation.Call(ctx, k, r, func(p api.Progress) {
		if p.Outcome != "" || p.Final {
			last = p
		}
	}))
	return last
}

func (c *testCluster) move(to string) api.Progress {
	c.t.Helper()
	return c.followMove(to, func(ctx context.Context, k *rpc.Client) (api.Accepted, error) {
		return api.Move.Call(ctx, k, api.MoveRequest{Guest: guest1, To: to})
	})
}

// moved requests a move that must succeed, and returns the migrator's measurements.
func (c *testCluster) moved(to string) (r migratorapi.Result) {
	c.t.Helper()
	last := c.move(to)
	if last.Outcome != "moved" {
		c.t.Fatalf("the move ended %q (%s); want moved", last.Outcome, last.Reason)
	}
	must(c.t, json.Unmarshal(last.Result, &r))
	return r
}

func TestE2EADrainedHostsGuestMovesWithinItsBudget(t *testing.T) {
	c := newTestCluster(t, lightLoad)
	from := time.Now()
	last := c.followMove(hostA, func(ctx context.Context, k *rpc.Client) (api.Accepted, error) {
		return api.Drain.Call(ctx, k, api.HostRequest{Host: hostA, Reason: "test"})
	})
	if last.Phase != "maintenance" {
		t.Fatalf("the drain ended with %+v; want the host in maintenance", last)
	}
	after := c.verified(hostB)
	// The destination's port has received the same samples as the source's since the start of the move.
	before := c.since(from)[0]
	samples := time.Duration(after.Report.SVReceived-before.Report.SVReceived) * time.Second /
		time.Duration(c.settings.SvRatePerS)
	if elapsed := after.At.Sub(before.At); samples > elapsed+e2e.Limit(100*time.Millisecond) {
		t.Errorf("the guest received the samples of %v in %v; want no sample twice", samples, elapsed)
	}
	gap, _ := c.since(from).LargestGap()
	t.Logf("largest gap %v", gap)
	blackout := gap - c.settings.GoosePeriod
	if blackout > e2e.Limit(testBudget) {
		t.Errorf("blackout = %v; the budget is %v", blackout, testBudget)
	}
	// The destination measures the time from resuming the guest to the guest's first frame. The next move reserves that
	// time in its downtime budget.
	latency := c.loggedResumeLatency(hostB)
	t.Logf("resume latency on the destination: %v", latency)
	if slack := e2e.Limit(20 * time.Millisecond); (e2e.SpeedChecks && latency < time.Millisecond) ||
		latency > blackout+slack {
		t.Errorf("resume latency on the destination = %v; want it within the blackout of %v", latency, blackout)
	}
}

// loggedResumeLatency waits until the host's daemon logs the resume latency of an arrived guest, and returns it.
// That is the time from the guest's resume to its first frame.
func (c *testCluster) loggedResumeLatency(host string) time.Duration {
	c.t.Helper()
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		b, err := os.ReadFile(filepath.Join(c.Options().Dir, host, "daemon.log"))
		must(c.t, err)
		if m := resumeLatencyInLog.FindSubmatch(b); m != nil {
			ms, err := strconv.Atoi(string(m[1]))
			must(c.t, err)
			return time.Duration(ms) * time.Millisecond
		}
	}
	c.t.Fatalf("%s did not log the guest's resume latency", host)
	return 0
}

var resumeLatencyInLog = regexp.MustCompile(
	`the guest has sent its first frame after the move.*resume_latency_ms"?[=:](\d+)`)

func TestE2EAMoveWhoseLinkStallsIsRolledBackWithinItsBudget(t *testing.T) {
	c := newTestCluster(t, lightLoad)
	from := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	stalled, err := c.BeforeStop(ctx, func() error {
		return everyLink(hostB, c.Bed.Stall)
	})
	must(t, err)
	last := c.followMove(hostA, func(ctx context.Context, k *rpc.Client) (api.Accepted, error) {
		return api.Move.Call(ctx, k, api.MoveRequest{Guest: guest1, To: hostB})
	})
	must(t, <-stalled)
	must(t, everyLink(hostB, c.Bed.Heal))
	if last.Outcome != "rolled-back" {
		t.Fatalf("outcome = %q (%s); want rolled-back", last.Outcome, last.Reason)
	}
	c.verified(hostA)
	gap, _ := c.since(from).LargestGap()
	t.Logf("largest gap %v", gap)
	// In this move the guest is stopped for nearly its whole downtime budget, so any delay on a busy machine exceeds
	// the budget.
	if blackout := gap - c.settings.GoosePeriod; blackout > e2e.Limit(testBudget) {
		t.Errorf("blackout = %v; the budget is %v", blackout, testBudget)
	}
	e2e.AwaitMember(t, c.Cluster, hostB)
	if again := c.move(hostB); again.Outcome != "moved" {
		t.Errorf("the next move ended %q (%s); want moved", again.Outcome, again.Reason)
	}
	c.verified(hostB)
}

// unreachableFor returns how long a host has been unreachable, or 0 if that is unknown.
func unreachableFor(s api.Status, host string) time.Duration {
	for _, h := range s.Hosts {
		if h.Name == host && h.LastContactS != nil {
			return time.Duration(*h.LastContactS * float64(time.Second))
		}
	}
	return 0
}

func TestE2EFailoverWaitsForTheFailoverDelay(t *testing.T) {
	c := newTestCluster(t, lightLoad)
	st, err := c.Wait(time.Minute, "a status", func(s api.Status) bool { return s.FailoverDelayS > 0 })
	must(t, err)
	cut := time.Now()
	must(t, c.Bed.PowerCut(hostA))
	_, err = c.Wait(time.Minute, "a follower to report host-a as unreachable", func(s api.Status) bool {
		return s.Host != s.Leader && unreachableFor(s, hostA) > DefaultTiming().Lease
	})
	must(t, err)
	back, err := c.Observer.Wait(c.settings.GocbRef, 2*time.Minute, func(s Sighting) bool { return s.Source == hostB })
	must(t, err)
	// When the power is cut, up to a third of the host's lease may have passed since its last renewal.
	took, least := back.At.Sub(cut).Seconds(), st.FailoverDelayS-DefaultTiming().Lease.Seconds()/3
	t.Logf("back after %.1f s; failover delay %.1f s", took, st.FailoverDelayS)
	if took < least {
		t.Errorf("the guest was back after %.1f s; it must not start before %.1f s", took, least)
	}
	c.verified(hostB)
	c.since(cut.Add(-5 * time.Second))
	for _, host := range []string{hostB, WitnessHost} { // one leads, the other does not
		_, err = api.Drain.Call(within(t), c.Client(host), api.HostRequest{Host: WitnessHost, DryRun: true})
		if err == nil || !strings.Contains(err.Error(), hostA+" not answering") {
			t.Errorf("%s: drain %s --dry-run = %v; want it refused like a real drain", host, WitnessHost, err)
		}
	}

	// When host-a returns, the guest stays on host-b and no second instance of it starts.
	must(t, c.PowerOn(hostA))
	_, err = c.Wait(time.Minute, "host-a to have a lease again", func(s api.Status) bool {
		return s.Host == hostA && s.LeaseLeftS > 0
	})
	must(t, err)
	c.verified(hostB)
	c.since(cut.Add(-5 * time.Second))
	if last := c.move(hostA); last.Outcome != "moved" {
		t.Errorf("the move back ended %q (%s); want moved", last.Outcome, last.Reason)
	}
	c.verified(hostA)
}

func TestE2ERestartingTheDaemonLeavesItsGuestsRunning(t *testing.T) {
	c := newTestCluster(t)
	before, _ := c.Observer.Last(c.settings.GocbRef)
	from := time.Now()
	must(t, c.Bed.Host(hostA).KillDaemon(within(t)))
	must(t, c.StartDaemon(hostA))
	_, err := c.Wait(time.Minute, "the new daemon to find the guest", func(s api.Status) bool {
		return s.Host == hostA && s.LeaseLeftS > 0 && len(s.Guests) == 1 && s.Guests[0].LocalState == "running"
	})
	must(t, err)
	after := c.verified(hostA)
	if after.Report.BootID != before.Report.BootID {
		t.Error("the guest was booted again")
	}
	gap, _ := c.since(from).LargestGap()
	t.Logf("largest gap %v", gap)
	if n := c.Bed.WatchdogCuts(hostA); n != 0 {
		t.Errorf("the watchdog cut the host %d times; want never", n)
	}
	if last := c.move(hostB); last.Outcome != "moved" {
		t.Errorf("a move under the new daemon ended %q (%s); want moved", last.Outcome, last.Reason)
	}
	c.verified(hostB)
}

func TestE2EDeadDaemonCausesFailoverWithoutReset(t *testing.T) {
	c := newTestCluster(t)
	from := time.Now()
	must(t, c.Bed.Host(hostA).KillDaemon(within(t)))
	back, err := c.Observer.Wait(c.settings.GocbRef, 2*time.Minute, func(s Sighting) bool { return s.Source == hostB })
	must(t, err)
	t.Logf("back after %v", back.At.Sub(from))
	if n := c.Bed.WatchdogCuts(hostA); n != 0 {
		t.Errorf("the watchdog cut the host %d times; want never", n)
	}
	c.verified(hostB)
	c.since(from)
}

func TestE2EAPartitionedHostKillsItsGuestBeforeAnotherStartsIt(t *testing.T) {
	c := newTestCluster(t)
	from := time.Now()
	for _, lan := range []string{LANA, LANB} {
		must(t, c.Bed.Stall(hostA, lan))
	}
	_, err := c.Observer.Wait(c.settings.GocbRef, 2*time.Minute, func(s Sighting) bool { return s.Source == hostB })
	must(t, err)
	c.verified(hostB)
	for _, lan := range []string{LANA, LANB} {
		must(t, c.Bed.Heal(hostA, lan))
	}
	_, err = c.Wait(time.Minute, "host-a to have a lease again", func(s api.Status) bool {
		return s.Host == hostA && s.LeaseLeftS > 0
	})
	must(t, err)
	c.verified(hostB)
	c.since(from)
}

func TestE2EImpossibleRequestsAreRefusedWithReason(t *testing.T) {
	c := newTestCluster(t)
	ctx := within(t)
	refused := func(what, want string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v; want a refusal with %q", what, err, want)
		}
	}
	k := c.Client(hostA)
	would, err := api.Move.Call(ctx, k, api.MoveRequest{Guest: guest1, To: hostB, DryRun: true})
	if want := fmt.Sprintf("within %d ms, %d of them reserved for its resume latency",
		testBudget.Milliseconds(), ResumeLatencyMs); err != nil || !strings.Contains(would.Text, want) {
		t.Errorf("a dry run returns %q, %v; want %q", would.Text, err, want)
	}
	_, err = api.Move.Call(ctx, k, api.MoveRequest{Guest: guest1, To: hostA})
	refused("a move to where it is", "already on", err)
	_, err = api.Move.Call(ctx, k, api.MoveRequest{Guest: guest1, To: WitnessHost})
	refused("a move to the witness", "witness", err)
	if strings.Contains(fmt.Sprint(err), "unreachable") {
		t.Errorf("a move to the witness: error = %v; the witness is reachable", err)
	}
	_, err = api.Move.Call(ctx, k, api.MoveRequest{Guest: "unknown", To: hostB})
	refused("a move of a guest that is not there", "no guest", err)
	_, err = api.Drain.Call(ctx, k, api.HostRequest{Host: hostB})
	must(t, err)
	_, err = api.Move.Call(ctx, k, api.MoveRequest{Guest: guest1, To: hostB})
	refused("a move to a host in maintenance", "bumpless host resume host-b", err)
	_, err = api.Drain.Call(ctx, c.Client(WitnessHost), api.HostRequest{Host: WitnessHost})
	refused("a drain that leaves one host of three",
		"with host-b out of service too, 1 of 3 hosts would be left in service and 2 are needed", err)
	left := c.followMove(hostA, func(ctx context.Context, k *rpc.Client) (api.Accepted, error) {
		return api.Drain.Call(ctx, k, api.HostRequest{Host: hostA, Force: true})
	})
	if left.Outcome != "refused" || !strings.Contains(left.Text, "guest prot1 stays (cannot move prot1") {
		t.Errorf("a drain without a destination ended with %+v; want the reason why the guest stays", left)
	}
	for _, host := range []string{hostA, hostB} {
		_, err = api.Resume.Call(ctx, k, api.HostRequest{Host: host})
		must(t, err)
	}

	release := make(chan struct{})
	asked, err := c.BeforeStop(ctx, func() error {
		_, err := api.Move.Call(ctx, k, api.MoveRequest{Guest: guest1, To: hostB})
		refused("a second move of the same guest", "mov", err)
		close(release)
		return nil
	})
	must(t, err)
	if last := c.move(hostB); last.Outcome != "moved" {
		t.Errorf("the first move ended %q (%s); want moved", last.Outcome, last.Reason)
	}
	must(t, <-asked)
	<-release
	c.verified(hostB)
}

// This test is sensitive to timing. With a 3 s lease and a 1.5 s election timeout, the guest was killed in about one
// run of eight.
func TestE2EBrieflyIsolatedLeaderStopsNoGuest(t *testing.T) {
	c := newTestCluster(t)
	before, _ := c.Observer.Last(c.settings.GocbRef)
	from := time.Now()
	for range 3 {
		st, err := c.Wait(time.Minute, "a leader", func(s api.Status) bool {
			return s.Leader != "" && s.Leader == s.Host
		})
		must(t, err)
		for _, lan := range []string{LANA, LANB} {
			must(t, c.Bed.Stall(st.Leader, lan))
		}
		time.Sleep(1200 * time.Millisecond)
		for _, lan := range []string{LANA, LANB} {
			must(t, c.Bed.Heal(st.Leader, lan))
		}
		time.Sleep(DefaultTiming().Lease)
	}
	if after := c.verified(hostA); after.Report.BootID != before.Report.BootID {
		t.Error("the guest was killed and booted again")
	}
	c.since(from)
}
