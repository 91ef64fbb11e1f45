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

// emulatedCard is a QEMU wrapper that gives the guest an emulated network card instead of a passed-through one.
// QEMU and the guest unplug and replug it around a move in the same way. Its frames go through a separate host
// interface, card*, where tests can count them.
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

// newCardCluster starts a cluster whose guest has a passed-through card, and waits until the guest uses it.
func newCardCluster(t *testing.T) *testCluster {
	t.Helper()
	qemu := filepath.Join(t.TempDir(), "qemu-with-card")
	must(t, os.WriteFile(qemu, []byte(emulatedCard), 0o755))
	c := newClusterWith(t, testBudget, DefaultTiming(), func(o *ClusterOptions) {
		o.QEMU = qemu
		o.EditSite = func(site string) string {
			return strings.NewReplacer("    memory_for_guests_mib: 2048",
				"    memory_for_guests_mib: 2048\n    devices: {card: \"0000:07:00.0\"}",
				"    mac: 52:54:00:00:01:01",
				"    devices: [card]\n    ports: [{mac: \"52:54:00:00:01:01\", standby_for: card}]").Replace(site)
		}
		o.BeforeStart = func(c *Cluster, host string) error { // this machine may have no PCI device at all
			_, err := c.Bed.Host(host).Exec(within(t), "sh",
				"-c", "mount -t tmpfs pci /sys/bus/pci/devices && mkdir /sys/bus/pci/devices/0000:07:00.0 && "+
					"ln -s /drivers/vfio-pci /sys/bus/pci/devices/0000:07:00.0/driver")
			return err
		}
	})
	c.usesTheCard(hostA)
	return c
}

// ignoresUnplugging makes the guest miss unplug requests, like an operating system without a hotplug driver.
// It disables the chipset's general purpose events (ICH9, GPE0_EN at 0x628).
func (c *testCluster) ignoresUnplugging(host string) {
	c.t.Helper()
	sockets, err := filepath.Glob(fmt.Sprintf("/proc/%d/root%s/bumpless/g/%s.*/qmp.sock",
		c.Bed.Host(host).PID(), RunDir, guest1))
	if err != nil || len(sockets) != 1 {
		c.t.Fatalf("monitors of the guest on %s: %v, %v; want one", host, sockets, err)
	}
	q, err := qmp.Dial(within(c.t), sockets[0])
	must(c.t, err)
	defer q.Close()
	must(c.t, q.Execute(within(c.t), "human-monitor-command", map[string]string{"command-line": "o /w 0x628 0"}, nil))
}

// A guest that ignores the unplug request keeps running with its card. The move is refused with that reason.
func TestE2EMoveIsRefusedIfGuestKeepsItsCard(t *testing.T) {
	c := newCardCluster(t)
	c.ignoresUnplugging(hostA)
	from := time.Now()
	last := c.move(hostB)
	if last.Outcome != "refused" || !strings.Contains(last.Reason, "did not release its network card") {
		t.Fatalf("the move ended %q (%s) after %v; want it refused for the card",
			last.Outcome, last.Reason, time.Since(from))
	}
	t.Logf("refused after %v: %s", time.Since(from).Round(time.Second), last.Reason)
	if reason := c.explained(); !strings.Contains(reason, "network card") {
		t.Errorf("explain prints %q; want it to name the card", reason)
	}
	c.usesTheCard(hostA)
	c.verified(hostA)
	if gap, _ := c.since(from).LargestGap(); gap-c.settings.GoosePeriod > testBudget {
		t.Errorf("largest gap %v; the budget is %v, and the guest was not to be stopped at all", gap, testBudget)
	}
}

// A guest with a passed-through network card sends through a virtio standby port during a move, and through the
// destination's card afterwards.
func TestE2EGuestWithPassthroughCardMoves(t *testing.T) {
	c := newCardCluster(t)
	c.movesWithoutTheCard(hostA, hostB)
	c.movesWithoutTheCard(hostB, hostA)
}

// movesWithoutTheCard moves the guest, and measures how long its passed-through network card is unplugged.
func (c *testCluster) movesWithoutTheCard(host, to string) {
	t, from := c.t, time.Now()
	t.Helper()
	unplugged := make(chan time.Time)
	go func() {
		last, at := c.sentByCard(host), time.Now()
		for time.Since(at) < time.Second { // the guest publishes every 10 ms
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

// usesTheCard waits until the guest sends through the given host's card.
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

// sentByCard returns how many frames the guest has sent through the passed-through network cards of the host.
func (c *testCluster) sentByCard(host string) (frames int) {
	out, err := c.Bed.Host(host).Exec(within(c.t), "cat", "/proc/net/dev")
	if err != nil {
		c.t.Error(err)
	}
	for line := range strings.Lines(string(out)) {
		if name, counts, _ := strings.Cut(strings.TrimSpace(line), ":"); strings.HasPrefix(name, "card") {
			n, _ := strconv.Atoi(strings.Fields(counts)[1]) // the kernel prints valid numbers
			frames += n
		}
	}
	return frames
}
