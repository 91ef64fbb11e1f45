package fake

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed"

	"bumpless/appliance/api"
)

// A spare machine was restored from the image of host-a, and is switched on while host-a
// runs its guest: the same certificate and the same log.
func TestE2ETwoMachinesWithOneHostsIdentityRunOneCopy(t *testing.T) {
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
	c.heardFrom(hostA, 1)
	time.Sleep(2 * time.Second)
	from := time.Now()
	image := filepath.Join(c.Options().Dir, spare, "state")
	if out, err := exec.Command("cp", "-aT", filepath.Join(c.Options().Dir, hostA, "state"), image).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	_, err := c.Bed.Host(spare).StartDaemon(within(t), c.Options().Binary, "run", "--host-file", HostFile, "--host", hostA)
	must(t, err)
	time.Sleep(30 * time.Second)
	c.undisturbed(1, from)
	s, err := api.GetStatus.Call(within(t), c.Client(spare), api.Nothing{})
	must(t, err)
	if !warned("another machine")(s) || s.LeaseLeftS > 0 {
		t.Errorf("the spare says %q and has a lease for %.1f s; want none, and its reason", AlarmTexts(s), s.LeaseLeftS)
	}
}

// After a power cut the daemon begins before the driver of the network ports does. A guest
// that runs on in isolation needs proof that the former boot is dead: the same machine is.
func TestE2EAMachineIsKnownAgainWhoseNetworkPortsComeLate(t *testing.T) {
	c := newFakeCluster(t, partners)
	c.heardFrom(hostA, 1)
	time.Sleep(2 * time.Second) // until the guests are marked
	must(t, c.Bed.PowerCut(hostA))
	must(t, c.Bed.Boot(hostA))
	must(t, c.Observer.Watch(hostA, Port(hostA, Bus)))
	c.shell(hostA, "mkdir /run/late; mv /sys/class/net/* /run/late/")
	must(t, c.StartDaemon(hostA))
	time.Sleep(2 * time.Second)
	c.shell(hostA, "mv /run/late/* /sys/class/net/")
	c.heardFrom(hostA, 1)
}
