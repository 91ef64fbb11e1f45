package fake

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/iec61850/ether"
)

func (c *fakeCluster) confirmOff(host string) error {
	_, err := api.ConfirmOff.Call(within(c.t), c.Client(partnerOf(host)), api.HostRequest{Host: host})
	return err
}

// host-b is isolated but still running, and an operator keeps confirming that it is off. That is refused while its
// guest's frames arrive. It is accepted once host-b has lost the station bus too. When the station bus returns, the
// older instance stops, although the LANs are still down.
func TestE2EWrongConfirmOffIsRefusedOrItsSplitBrainEnds(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Guests = []GuestOptions{FakeGuest(1, hostB)}
		o.Guests[0].Streams = true
		o.EditSite = func(site string) string {
			return strings.Replace(site, "    budget_ms:", "    failover: fenced\n    budget_ms:", 1)
		}
	})
	c.awaitFrame(hostB, 1)
	c.awaitShell(hostB, "test -e "+c.claimFile(hostB))
	from := time.Now()
	must(t, e2e.BothLANs(hostB, c.Bed.Stall))
	c.status(hostA, "confirm-off to be refused for the frames after the grace period", func(s api.Status) bool {
		err := c.confirmOff(hostB)
		if err == nil {
			t.Fatal("confirm-off was accepted; want it refused, because the guest still sends frames")
		}
		return strings.Contains(err.Error(), "from the address 52:54:00") && slices.ContainsFunc(s.Hosts,
			func(h api.HostStatus) bool { return h.Name == hostB && h.LastContactS != nil && *h.LastContactS > 7 })
	})
	c.undisturbed(1, from)

	must(t, c.Bed.Stall(hostB, Bus))
	c.status(hostA, "confirm-off to be accepted", func(api.Status) bool { return c.confirmOff(hostB) == nil })
	c.awaitFrame(hostA, 1)
	from = time.Now()
	must(t, c.Bed.Heal(hostB, Bus))
	c.status(hostA, "the alarm about two instances", warned("also arrive from the station bus"))
	c.awaitShell(hostB, "test ! -e "+c.claimFile(hostB))
	e2e.WaitFor(t, "the older instance to stop", func() bool {
		return !slices.ContainsFunc(c.Observer.Between(FakeRef(1), time.Now().Add(-time.Second), time.Now()),
			func(s Sighting) bool { return s.Source == hostB })
	})
	newer := c.awaitFrame(hostA, 1)
	for _, s := range c.Observer.Between(FakeRef(1), from, time.Now()) {
		if s.Source == hostA && s.Report.BootID != newer.Report.BootID {
			t.Fatal("the newer instance was restarted; want it to keep running")
		}
	}
}

// An isolated host kills its guest only 5 s after its last lease renewal. `host confirm-off` must not let the guest
// start elsewhere before that.
func TestE2EConfirmOffWaitsUntilALivingHostHasKilledItsGuest(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Guests = []GuestOptions{FakeGuest(1, hostB)} })
	c.awaitFrame(hostB, 1)
	time.Sleep(4 * time.Second)
	from := time.Now()
	must(t, e2e.BothLANs(hostB, c.Bed.Stall))
	for end := from.Add(12 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if c.confirmOff(hostB) == nil {
			break
		}
	}
	c.awaitFrame(hostA, 1)
	time.Sleep(3 * time.Second)
	if n := c.Observer.Between(FakeRef(1), from, time.Now()).MaxInstances(); n != 1 {
		t.Errorf("%d instances ran at the same moment", n)
	}
}

// host-b keeps running, voting and responding, but its BMC wrongly starts to report that it is off. host-b is cut off
// for a moment, and then the leader changes.
func TestSpeedAHostThatAnswersIsNotProvedOffByItsDevice(t *testing.T) {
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
	// Only the station bus shows that host-b runs.
	must(t, e2e.BothLANs(hostB, c.Bed.Stall))
	time.Sleep(2500 * time.Millisecond)
	must(t, e2e.BothLANs(hostB, c.Bed.Heal))
	c.undisturbed(1, from)
	must(t, os.Remove(lies))
	time.Sleep(12 * time.Second) // until every daemon trusts the BMC again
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

// The guest's host loses power, and 5 s later the leader loses power too.
func TestSpeedElectionDoesNotRestartTheFailoverDelay(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Hosts = []string{hostA, hostB, "host-c", WitnessHost, WitnessHost + "-2"}
	})
	c.awaitFrame(hostA, 1)
	for _, host := range c.Options().Hosts { // a change of the voters would restart the delay
		e2e.AwaitMember(t, c.Cluster, host)
	}
	time.Sleep(ShippedTiming().Lease)
	st := c.status(hostB, "a leader", func(s api.Status) bool { return s.Leader != "" && s.FailoverDelayS > 0 })
	cut := time.Now()
	must(t, c.Bed.PowerCut(hostA))
	time.Sleep(5 * time.Second)
	leader := c.status(hostB, "a live leader", func(s api.Status) bool { return s.Leader != "" && s.Leader != hostA }).Leader
	must(t, c.Bed.PowerCut(leader))
	back, err := c.Observer.Wait(FakeRef(1), time.Minute, func(s Sighting) bool { return s.At.After(cut.Add(time.Second)) })
	must(t, err)
	delay := time.Duration(st.FailoverDelayS * float64(time.Second))
	took := back.At.Sub(cut)
	_, proof := c.proved(back.Source, hostA, st.Index)
	t.Logf("back after %v; the first leader was %s, the second %s; %s", took, st.Leader, leader, proof)
	if took < delay-2*ShippedTiming().Lease/3 || took > delay+e2e.Limit(time.Second) {
		t.Errorf("the guest was back after %v; want the failover delay of %v", took, delay)
	}
}

// host-b is really off, but another device has taken its IP address, and then sends from an address in its guest's
// source_macs. Each keeps confirm-off refused, with its address in the refusal, until it is disconnected.
func TestE2ELongForgedEvidenceIsNamedAndCountsUntilItIsRemoved(t *testing.T) {
	listed := ether.Addr{2, 0, 0, 0, 0x77, 0x77}
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Guests = []GuestOptions{FakeGuest(1, hostB)}
		o.EditSite = func(site string) string {
			return site + "    failover: fenced\n    source_macs: [" + listed.String() + "]\n"
		}
	})
	c.awaitFrame(hostB, 1)
	c.awaitMembers()
	c.awaitShell(hostB, "test -e "+c.claimFile(hostB))
	bus, err := ether.Open(Bus)
	must(t, err)
	defer bus.Close()
	refusedFor := func(address string, forge func()) {
		t.Helper()
		c.status(hostA, "a refusal that names "+address+" after the grace period", func(s api.Status) bool {
			forge()
			err := c.confirmOff(hostB)
			if err == nil {
				t.Fatalf("confirm-off was accepted; want it refused because of %s", address)
			}
			return strings.Contains(err.Error(), address) && slices.ContainsFunc(s.Hosts,
				func(h api.HostStatus) bool { return h.Name == hostB && h.LastContactS != nil && *h.LastContactS > 7 })
		})
	}
	must(t, c.Bed.PowerCut(hostB))
	address := Address(c.Bed.Host(hostB).Number, LANA)
	must(t, IP("addr add", address+"/24", "dev", LANA))
	for _, host := range []string{hostA, WitnessHost} {
		c.shell(host, "ip neigh flush dev "+LANA) // as when the entries expire
	}
	refusedFor(address, func() {})
	must(t, IP("addr del", address+"/24", "dev", LANA))
	refusedFor(listed.String(), func() {
		must(t, bus.Send(ether.Frame{Dst: ether.Addr{1, 0, 0x5e, 0, 0, 1}, Src: listed, EtherType: 0x0800,
			Payload: make([]byte, 46)}))
	})
	c.status(hostA, "confirm-off to be accepted", func(api.Status) bool { return c.confirmOff(hostB) == nil })
	c.awaitFrame(hostA, 1)
}
