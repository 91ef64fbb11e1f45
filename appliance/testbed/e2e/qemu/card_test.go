package qemu

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
	"bumpless/migrate/qmp"
)

// emulatedCard is a QEMU that gives the guest an emulated card in the place of the host's: for QEMU,
// and for the guest's system, it is unplugged before a move in the same way, and plugged in behind it. Its
// frames are counted at an interface of its own, card*, in the host's network.
const emulatedCard = `#!/bin/bash
[ /proc/$$/ns/net -ef /proc/$PPID/ns/net ] || exec nsenter --net=/proc/$PPID/ns/net "$0" "$@"
words=() mac= folder=
for word in "$@"; do
	case $word in
	socket,id=qmp,path=*) folder=${word#*path=} folder=${folder%%/qmp.sock*} ;;
	virtio-net-pci,*) mac=${word##*mac=} ;;
	vfio-pci,*) word="vmxnet3,id=host0,netdev=card,romfile=,mac=$mac,bus=${word##*,bus=}" ;;
	esac
	words+=("$word")
done
ip tuntap add dev card$$ mode tap && ip link set card$$ master br-bus up || exit
if [ -e "$folder/cards.json" ]; then
	sed -i "s/\"driver\":\"vfio-pci\"/\"driver\":\"vmxnet3\",\"netdev\":\"card\",\"romfile\":\"\",\"mac\":\"$mac\"/; s/\"host\":\"[^\"]*\",//" "$folder/cards.json"
fi
exec qemu-system-x86_64 -netdev "tap,id=card,ifname=card$$,script=no,downscript=no" "${words[@]}"
`

// newCardCluster is a cluster whose guest has a card of its host, and uses it.
func newCardCluster(t *testing.T) *testCluster {
	t.Helper()
	qemu := filepath.Join(t.TempDir(), "qemu-with-card")
	must(t, os.WriteFile(qemu, []byte(emulatedCard), 0o755))
	c := newClusterWith(t, testBudget, DefaultTiming(), func(o *ClusterOptions) {
		o.QEMU = qemu
		o.EditSite = func(site string) string {
			return strings.NewReplacer("    memory_for_guests_mib: 2048", "    memory_for_guests_mib: 2048\n    devices: {card: \"0000:07:00.0\"}",
				"    mac: 52:54:00:00:01:01", "    devices: [card]\n    ports: [{mac: \"52:54:00:00:01:01\", standby_for: card}]").Replace(site)
		}
		o.BeforeStart = func(c *Cluster, host string) error { // this machine may have no PCI device at all
			_, err := c.Bed.Host(host).Exec(within(t), "sh", "-c", "mount -t tmpfs pci /sys/bus/pci/devices && mkdir /sys/bus/pci/devices/0000:07:00.0 && ln -s /drivers/vfio-pci /sys/bus/pci/devices/0000:07:00.0/driver")
			return err
		}
	})
	c.usesTheCard(hostA)
	return c
}

// ignoresUnplugging keeps the guest from hearing that a device is to be unplugged: its chipset's
// general purpose events are disabled (ICH9, GPE0_EN at 0x628), as by a system without a driver for them.
func (c *testCluster) ignoresUnplugging(host string) {
	c.t.Helper()
	sockets, err := filepath.Glob(fmt.Sprintf("/proc/%d/root%s/bumpless/g/%s.*/qmp.sock", c.Bed.Host(host).PID(), RunDir, guest1))
	if err != nil || len(sockets) != 1 {
		c.t.Fatalf("monitors of the guest on %s: %v, %v; want one", host, sockets, err)
	}
	q, err := qmp.Dial(within(c.t), sockets[0])
	must(c.t, err)
	defer q.Close()
	must(c.t, q.Execute(within(c.t), "human-monitor-command", map[string]string{"command-line": "o /w 0x628 0"}, nil))
}

// A guest whose system does not unplug a device when it is asked to runs on with its card, and
// whoever ordered the move is told why.
func TestE2EAGuestThatKeepsItsCardIsNotMovedAndRunsOn(t *testing.T) {
	c := newCardCluster(t)
	c.ignoresUnplugging(hostA)
	from := time.Now()
	last := c.move(hostB)
	if last.Outcome != "refused" || !strings.Contains(last.Reason, "has not let its network card go") {
		t.Fatalf("the move ended %q (%s) after %v; want it refused for the card", last.Outcome, last.Reason, time.Since(from))
	}
	t.Logf("refused after %v: %s", time.Since(from).Round(time.Second), last.Reason)
	if why := c.explained(); !strings.Contains(why, "network card") {
		t.Errorf("explain says %q; want it to name the card", why)
	}
	c.usesTheCard(hostA)
	c.verified(hostA)
	if gap, _ := c.since(from).LargestGap(); gap-c.settings.GoosePeriod > testBudget {
		t.Errorf("largest gap %v; the budget is %v, and the guest was not to be stopped at all", gap, testBudget)
	}
}

// A guest that has a card of its host moves by the port that stands in for it, and has the other
// host's card afterwards.
func TestE2EAGuestWithACardOfItsHostMoves(t *testing.T) {
	c := newCardCluster(t)
	c.movesWithoutTheCard(hostA, hostB)
	c.movesWithoutTheCard(hostB, hostA)
}

// movesWithoutTheCard moves the guest, and measures for how long it is without one.
func (c *testCluster) movesWithoutTheCard(host, to string) {
	t, from := c.t, time.Now()
	t.Helper()
	unplugged := make(chan time.Time)
	go func() {
		last, at := c.sentByCard(host), time.Now()
		for time.Since(at) < time.Second { // it publishes every 10 ms
			if now := c.sentByCard(host); now > last {
				last, at = now, time.Now()
			}
			time.Sleep(10 * time.Millisecond)
		}
		unplugged <- at
	}()
	last := c.move(to)
	without := <-unplugged
	if last.Outcome != "moved" {
		t.Fatalf("the move to %s ended %q (%s); want moved", to, last.Outcome, last.Reason)
	}
	c.usesTheCard(to)
	t.Logf("moved to %s: without a card for %v", to, time.Since(without).Round(10*time.Millisecond))
	c.verified(to)
	gap, _ := c.since(from).LargestGap()
	t.Logf("largest gap %v", gap)
	if gap-c.settings.GoosePeriod > testBudget {
		t.Errorf("largest gap %v; the budget is %v", gap, testBudget)
	}
}

// usesTheCard waits until the guest sends by the card of that host.
func (c *testCluster) usesTheCard(host string) {
	c.t.Helper()
	first := c.sentByCard(host)
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if c.sentByCard(host) > first {
			return
		}
	}
	c.t.Fatalf("the guest does not send by the card of %s", host)
}

// sentByCard counts the guest's frames at the host's cards.
func (c *testCluster) sentByCard(host string) (frames int) {
	out, err := c.Bed.Host(host).Exec(within(c.t), "cat", "/proc/net/dev")
	if err != nil {
		c.t.Error(err)
	}
	for line := range strings.Lines(string(out)) {
		if name, counts, _ := strings.Cut(strings.TrimSpace(line), ":"); strings.HasPrefix(name, "card") {
			n, _ := strconv.Atoi(strings.Fields(counts)[1]) // the kernel's digits
			frames += n
		}
	}
	return frames
}
