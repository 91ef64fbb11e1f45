//go:build knownbugs

package fake

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// host-b is isolated but still running. The leader receives its guest's frames on the station bus, on time.
func TestE2EConfirmOffIsRefusedWhileGuestSendsFrames(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Guests = []GuestOptions{FakeGuest(1, hostB)}
		o.Guests[0].Streams = true
		o.EditSite = func(site string) string {
			return strings.Replace(site, "    budget_ms:", "    failover: fenced\n    budget_ms:", 1)
		}
	})
	c.awaitFrame(hostB, 1)
	time.Sleep(3 * time.Second)
	from := time.Now()
	must(t, e2e.BothLANs(hostB, c.Bed.Stall))
	time.Sleep(12 * time.Second)
	if _, err := api.ConfirmOff.Call(within(t), c.Client(hostA), api.HostRequest{Host: hostB}); err == nil {
		t.Error("confirm-off was accepted; want it refused, because the guest still sends frames")
	}
	time.Sleep(4 * time.Second)
	c.undisturbed(1, from)
}

// An isolated host kills its guest only 5 s after its last lease renewal. But `confirm-off`, which lets the guest start
// elsewhere, is accepted after only 3 s.
func TestE2EConfirmOffWaitsUntilALivingHostHasKilledItsGuest(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Guests = []GuestOptions{FakeGuest(1, hostB)} })
	c.awaitFrame(hostB, 1)
	time.Sleep(4 * time.Second)
	from := time.Now()
	must(t, e2e.BothLANs(hostB, c.Bed.Stall))
	for end := from.Add(12 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if _, err := api.ConfirmOff.Call(within(t), c.Client(hostA), api.HostRequest{Host: hostB}); err == nil {
			break
		}
	}
	c.awaitFrame(hostA, 1)
	time.Sleep(3 * time.Second)
	if n := c.Observer.Between(FakeRef(1), from, time.Now()).MaxInstances(); n != 1 {
		t.Errorf("%d instances ran at the same moment", n)
	}
}

// host-b keeps running, voting and responding, but its BMC wrongly starts to report that it is off. Then the leader
// changes.
func TestE2EAHostThatAnswersIsNotProvedOffByItsDevice(t *testing.T) {
	var lies string
	c := newFakeCluster(t, func(o *ClusterOptions) {
		lies = filepath.Join(o.Dir, "lies")
		device := filepath.Join(o.Dir, "device")
		must(t, os.WriteFile(device, []byte("#!/bin/sh\nif [ -e "+lies+" ]; then echo off; else echo on; fi\n"), 0o700))
		o.Guests = []GuestOptions{FakeGuest(1, hostB)}
		o.EditSite = func(site string) string {
			return strings.Replace(site, "  - name: host-b\n",
				"  - name: host-b\n    fence: {kind: exec, program: "+device+"}\n", 1)
		}
	})
	c.awaitFrame(hostB, 1)
	time.Sleep(12 * time.Second) // until every daemon has seen the BMC report "on"
	from := time.Now()
	must(t, os.WriteFile(lies, nil, 0o600))
	for range 4 {
		leader := c.status(WitnessHost, "a leader", func(s api.Status) bool { return s.Leader != "" }).Leader
		if leader != hostB {
			must(t, e2e.BothLANs(leader, c.Bed.Stall))
			time.Sleep(1500 * time.Millisecond)
			must(t, e2e.BothLANs(leader, c.Bed.Heal))
		} else {
			c.restart(leader)
		}
		time.Sleep(4 * time.Second)
	}
	c.undisturbed(1, from)
}
