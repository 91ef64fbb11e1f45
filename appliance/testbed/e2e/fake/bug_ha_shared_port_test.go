//go:build knownbugs

package fake

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
)

// Like TestE2EClonedHostRunsNoSecondInstance, but one of the three ports has the same MAC address on both machines.
// A virtual port to the BMC is a real example.
func TestE2ETwoMachinesThatShareOnePortAddressRunOneCopy(t *testing.T) {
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
