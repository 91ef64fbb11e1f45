package fake

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed/e2e"
)

// A spare machine is restored from host-a's disk image, so it has the same certificate and Raft log.
// It is switched on while host-a runs its guest.
func TestE2EClonedHostRunsNoSecondInstance(t *testing.T) {
	const spare = "spare"
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Hosts = append(o.Hosts, spare)
		o.Off = true
		o.EditSite = func(s string) string {
			from, to := strings.Index(s, "  - name: "+spare), strings.Index(s, "guests:")
			return s[:from] + s[to:]
		}
	})
	for _, host := range []string{hostA, hostB, WitnessHost} {
		must(t, c.StartDaemon(host))
	}
	must(t, c.Bootstrap())
	c.awaitFrame(hostA, 1)
	time.Sleep(2 * time.Second)
	from := time.Now()
	image := filepath.Join(c.Options().Dir, spare, "state")
	if out, err := exec.Command("cp", "-aT", filepath.Join(c.Options().Dir, hostA, "state"),
		image).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	// The spare has its own watchdog, at the path that the configuration names for host-a.
	_, err := c.Bed.Host(spare).Exec(within(t), "mount", "--bind", c.Bed.StripSocket(spare), c.Bed.StripSocket(hostA))
	must(t, err)
	_, err = c.Bed.Host(spare).StartDaemon(within(t), c.Options().Binary, "run", "--host-file", HostFile,
		"--host", hostA)
	must(t, err)
	time.Sleep(30 * time.Second)
	c.undisturbed(1, from)
	s, err := api.GetStatus.Call(within(t), c.Client(spare), api.Nothing{})
	must(t, err)
	if !warned("another machine")(s) || s.LeaseLeftS > 0 {
		t.Errorf("the spare has the alarms %q and a lease for %.1f s; want no lease, and an alarm with the reason",
			AlarmTexts(s), s.LeaseLeftS)
	}
}

// After a power cut the daemon starts before the network driver has loaded. A guest that is pinned to the host may
// start only when the cluster knows that its old instance is gone. That is certain if the same machine has rebooted,
// which the cluster recognizes by the MAC addresses of its ports.
func TestE2EMachineIsRecognizedDespiteLatePorts(t *testing.T) {
	c := newFakeCluster(t, partners)
	c.awaitFrame(hostA, 1)
	time.Sleep(2 * time.Second) // until the guests are marked to keep running in isolation
	must(t, c.Bed.PowerCut(hostA))
	must(t, c.Bed.Boot(hostA))
	must(t, c.Observer.Watch(hostA, Port(hostA, Bus)))
	c.shell(hostA, "mkdir /run/late; mv /sys/class/net/* /run/late/")
	must(t, c.StartDaemon(hostA))
	time.Sleep(2 * time.Second)
	c.shell(hostA, "mv /run/late/* /sys/class/net/")
	c.awaitFrame(hostA, 1)
}

// Like TestE2EClonedHostRunsNoSecondInstance, but one of the three ports has the same MAC address on both machines.
// A virtual port to the BMC is a real example.
func TestE2ELongTwoMachinesThatShareOnePortAddressRunOneCopy(t *testing.T) {
	const spare = "spare"
	c := newFakeCluster(t, partners, func(o *ClusterOptions) {
		o.Hosts = append(o.Hosts, spare)
		o.Off = true
		o.EditSite = func(s string) string {
			return s[:strings.Index(s, "  - name: "+spare)] + s[strings.Index(s, "guests:"):]
		}
	})
	for _, host := range []string{hostA, spare} {
		c.shell(host,
			"ip link add usb0 address 00:00:5e:00:53:01 type veth peer name usb0p; "+
				"mkdir -p /sys/class/net/usb0/device; echo 0 >/sys/class/net/usb0/addr_assign_type")
	}
	for _, host := range []string{hostA, hostB, WitnessHost} {
		must(t, c.StartDaemon(host))
	}
	must(t, c.Bootstrap())
	c.awaitFrame(hostA, 1)
	time.Sleep(2 * time.Second)
	from := time.Now()
	if out, err := exec.Command("cp", "-aT", filepath.Join(c.Options().Dir, hostA, "state"),
		filepath.Join(c.Options().Dir, spare, "state")).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	// The restored disk image also has host-a's IP addresses.
	c.shell(spare, "ip addr flush dev lana; ip addr flush dev lanb; ip addr add "+Address(1, LANA)+
		"/24 dev lana; ip addr add "+Address(1, LANB)+"/24 dev lanb")
	_, err := c.Bed.Host(spare).StartDaemon(within(t), c.Options().Binary, "run", "--host-file", HostFile,
		"--host", hostA)
	must(t, err)
	time.Sleep(25 * time.Second)
	c.undisturbed(1, from)
}

// The manual promises that a replaced machine raises an alarm, gets no lease and runs nothing if it is switched on.
func TestE2EAReplacedMachineGetsNoLeaseAndNoGuest(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Guests = []GuestOptions{FakeGuest(1, hostB)} })
	c.awaitFrame(hostB, 1)
	c.status(hostA, "three votes", func(s api.Status) bool { return votes(s) == 3 })
	must(t, e2e.BothLANs(hostB, c.Bed.Stall))
	c.awaitFrame(hostA, 1)
	_, err := api.CreateToken.Call(within(t), c.Client(hostA), api.TokenRequest{Host: hostB})
	must(t, err)
	must(t, e2e.BothLANs(hostB, c.Bed.Heal))
	retired := func() {
		t.Helper()
		if s := c.status(hostB, "an alarm that it was replaced", warned("this machine was retired")); s.LeaseLeftS > 0 {
			t.Errorf("the replaced machine has a lease for %.1f s", s.LeaseLeftS)
		}
	}
	retired()
	time.Sleep(2 * time.Second) // several lease requests
	defer retired()
	c.power("prot1", api.StopGuest)
	c.waitFor("is off", "prot1", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	c.power("prot1", api.StartGuest)
	from := time.Now()
	if _, err := c.Observer.Wait(FakeRef(1), 25*time.Second, func(s Sighting) bool {
		return s.At.After(from)
	}); err != nil {
		t.Errorf("25 s after `start` the guest does not run; its owner is %q",
			c.waitFor("is known", "prot1", func(api.Guest) bool { return true }).Owner)
	}
}
