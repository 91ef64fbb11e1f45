package qemu

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
	"bumpless/ha/plan"
)

// The hosts must not report a loss of protection while a guest moves. When the moved guest's kernel later panics, the
// guest must be restarted.
func TestE2EMoveIsNoFaultButAPanicIs(t *testing.T) {
	s := protection.Defaults()
	s.GoosePeriod = 500 * time.Millisecond
	c := startCluster(t, ClusterOptions{
		Kernel:          guestFile(t, "guest-vmlinuz"),
		Initrd:          guestFile(t, "guest-initrd"),
		Hosts:           []string{hostA, hostB, WitnessHost},
		Timing:          DefaultTiming(),
		Policy:          "bumpless",
		MarginMs:        100,
		ResumeLatencyMs: ResumeLatencyMs,
		Guests: []GuestOptions{{
			Name:      guest1,
			MemoryMiB: 160,
			BudgetMs:  int(testBudget.Milliseconds()),
			Preferred: hostA,
			Group:     "bay-1",
			Settings:  s,
			Streams:   true,
		}},
	})
	protected := func(epoch uint64) {
		t.Helper()
		for _, host := range []string{hostA, hostB, WitnessHost} {
			_, err := c.Wait(2*time.Minute, "a protected bay on "+host, func(s api.Status) bool {
				return s.Host == host && len(s.Guests) == 1 && s.Guests[0].Epoch >= epoch &&
					s.Groups[0].State == api.GroupProtected
			})
			must(t, err)
		}
	}
	protected(1)

	ctx, stop := context.WithCancel(t.Context())
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			for _, host := range []string{hostA, hostB, WitnessHost} {
				s, err := api.GetStatus.Call(ctx, c.Client(host), api.Nothing{})
				if err == nil && s.Groups[0].State != api.GroupProtected {
					t.Errorf("during the move, %s shows %s", host, s.Groups[0])
					return
				}
			}
		}
	}()
	defer func() { stop(); <-watched }()
	if last := (&testCluster{Cluster: c, t: t, settings: s}).move(hostB); last.Outcome != "moved" {
		t.Fatalf("the move is %s (%s); want moved", last.Outcome, last.Reason)
	}
	time.Sleep(6 * time.Second) // until the hosts no longer excuse missing frames because of the move
	stop()
	<-watched

	publishAs(t, c, "52:54:00:00:01:01", protection.Mode(protection.Panic))
	protected(3)
	events, err := api.ListEvents.Call(within(t), c.Client(hostA), api.EventsRequest{})
	must(t, err)
	if !slices.ContainsFunc(events, func(e api.Event) bool { return e.Cause == plan.CausePanic }) {
		t.Errorf("events = %+v; want a start with the cause panic", events)
	}
	if text := c.GuestConsole(guest1); !strings.Contains(text, "Kernel panic") {
		t.Errorf("the console of the restarted guest is %q; want it to show the panic", text)
	}
}
