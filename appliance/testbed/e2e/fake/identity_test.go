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
