package qemu

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
	"bumpless/iec61850/ether"
)

// publishAs sends a control frame that changes how the guest with the given MAC address publishes GOOSE, for example
// not at all or in test mode.
func publishAs(t *testing.T, c *Cluster, mac string, mode protection.Mode) {
	t.Helper()
	bus, err := ether.Open(Bus)
	must(t, err)
	defer bus.Close()
	to, err := ether.ParseAddr(mac)
	must(t, err)
	payload := make([]byte, 46) // minimum Ethernet payload
	copy(payload, mode)
	must(t, bus.Send(ether.Frame{Dst: to, EtherType: protection.ResetEtherType, Payload: payload}))
}

// beats waits until the guest's host reports that it receives the guest's heartbeat on time.
func beats(t *testing.T, c *Cluster, host, guest string) {
	t.Helper()
	var last []api.GuestStreams
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		var err error
		last, err = api.ListStreams.Call(within(t), c.Client(host), api.StreamsRequest{Guest: guest})
		must(t, err)
		if s := last[0].Streams; len(s) == 2 && s[1].Kind == "heartbeat" && s[1].State == "on-time" &&
			last[0].VCPUWaitPercent != nil {
			t.Logf("%s on %s: %+v; its virtual CPU waited in %.1f %% of the time",
				guest, host, s[1], *last[0].VCPUWaitPercent)
			return
		}
	}
	t.Fatalf("%s has %+v of %s; want a heartbeat that is on time, and how long its virtual CPU waits",
		host, last, guest)
}

// Two redundant protection guests (Main 1 and Main 2) protect the same power line. Each may move only while the other
// is able to trip the breaker.
func TestE2EAGuestStaysWhileItsPartnerIsNotAbleToTrip(t *testing.T) {
	var guests []GuestOptions
	for i, host := range []string{hostA, hostB} {
		s := protection.Defaults()
		s.GocbRef, s.GooseDst[5], s.GoosePeriod = FakeRef(i+1), byte(i+1), 100*time.Millisecond
		guests = append(guests, GuestOptions{
			Name:      []string{guest1, guest2}[i],
			MemoryMiB: 160,
			BudgetMs:  int(testBudget.Milliseconds()),
			Preferred: host,
			Group:     "bay-1",
			Settings:  s,
			Streams:   true,
		})
	}
	c := startCluster(t, ClusterOptions{
		Kernel:          guestFile(t, "guest-vmlinuz"),
		Initrd:          guestFile(t, "guest-initrd"),
		Hosts:           []string{hostA, hostB, hostC},
		Timing:          DefaultTiming(),
		Policy:          "bumpless",
		MarginMs:        100,
		ResumeLatencyMs: ResumeLatencyMs,
		Guests:          guests,
	})
	partner := "52:54:00:00:01:02"
	tryMove := func() (api.Accepted, error) {
		return api.Move.Call(within(t), c.Client(hostA), api.MoveRequest{Guest: guest1, To: hostC})
	}
	awaitStream(t, c, hostA, guest1, "on-time")
	awaitStream(t, c, hostA, guest2, "on-time")
	beats(t, c, hostA, guest1)
	for mode, state := range map[protection.Mode]string{protection.InTest: "test", protection.Silent: "lost"} {
		publishAs(t, c, partner, mode)
		t.Logf("%s: %+v", mode, awaitStream(t, c, hostA, guest2, state))
		if _, err := tryMove(); err == nil || !strings.Contains(err.Error(), guest2) ||
			!strings.Contains(err.Error(), "is "+state) {
			t.Errorf("a move while the partner is %s = %v; want a refusal that names it", mode, err)
		} else {
			t.Log(err)
		}
		publishAs(t, c, partner, protection.Publishes)
		awaitStream(t, c, hostA, guest2, "on-time")
	}
	// The partner guest stops publishing GOOSE late in the move, after the moving guest's memory has been sent.
	silenced, err := c.BeforeStop(within(t), func() error {
		publishAs(t, c, partner, protection.Silent)
		time.Sleep(time.Second) // until the partner's stream is overdue
		return nil
	})
	must(t, err)
	tc := &testCluster{Cluster: c, t: t, settings: guests[0].Settings}
	if last := tc.move(hostC); last.Outcome != "refused" || !strings.Contains(last.Reason, guest2) {
		t.Errorf("the partner falls silent before the stop: %s (%s); want a refusal that names it",
			last.Outcome, last.Reason)
	}
	must(t, <-silenced)
	publishAs(t, c, partner, protection.Publishes)
	awaitStream(t, c, hostA, guest2, "on-time")
	if last := tc.move(hostC); last.Outcome != "moved" {
		t.Errorf("the partner is back: %s (%s); want moved", last.Outcome, last.Reason)
	}
	awaitStream(t, c, hostB, guest1, "on-time")
	beats(t, c, hostC, guest1)
	_, err = c.Wait(time.Minute, "the guest on "+hostC, func(s api.Status) bool { return s.Guests[0].Owner == hostC })
	must(t, err)
}
