package testbed

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/testbed/mergingunit"
)

// SetLink limits the traffic from a LAN to the host to bitsPerS, using tbf. 0 removes the limit.
func (b *Bed) SetLink(host, lan string, bitsPerS int64) error {
	if bitsPerS == 0 {
		return Run("tc", "qdisc replace dev", Port(host, lan), "root noqueue")
	}
	// Size the token bucket for 4 ms of traffic, and at least 16 KiB. Short bursts then pass, but the rate limit still
	// holds over the tens of milliseconds for which a move stops a guest.
	burst := max(16<<10, bitsPerS/8/250)
	return Run("tc", "qdisc replace dev", Port(host, lan),
		"root tbf rate", fmt.Sprint(bitsPerS), "burst", fmt.Sprint(burst), "latency 20ms")
}

// Stall silently drops all traffic between the host and the LAN. The port's carrier stays up.
func (b *Bed) Stall(host, lan string) error {
	return IP("link set", Port(host, lan), "nomaster")
}

// DropOneWay silently drops all packets that host from sends to host to over the LAN, by directing them to an
// unused MAC address. The opposite direction is unaffected.
func (b *Bed) DropOneWay(from, to, lan string) error {
	return b.neighbour("replace", from, to, lan, "lladdr 02:00:00:00:00:fe nud permanent")
}

// HealOneWay undoes DropOneWay.
func (b *Bed) HealOneWay(from, to, lan string) error { return b.neighbour("del", from, to, lan, "") }

func (b *Bed) neighbour(change, from, to, lan, entry string) error {
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	args := []string{"ip", "neigh", change, Address(b.hosts[to].Number, lan), "dev", lan}
	args = append(args, strings.Fields(entry)...)
	_, err := b.hosts[from].Exec(ctx, args...)
	return err
}

// Heal undoes Stall or Cut.
func (b *Bed) Heal(host, lan string) error {
	return IP("link set", Port(host, lan), "master", lan, "up")
}

// Cut unplugs the host's cable to the LAN. Both ends lose the carrier.
func (b *Bed) Cut(host, lan string) error { return IP("link set", Port(host, lan), "down") }

// LinkBytes returns how many bytes the host has sent over both LANs since it booted. It counts complete frames of every
// protocol at the simulated switch ports.
func (b *Bed) LinkBytes(host string) (int64, error) {
	// /proc/net shows this process's network namespace, whereas /sys shows a different one.
	table, err := os.ReadFile("/proc/net/dev")
	if err != nil {
		return 0, fmt.Errorf("count the bytes of %s: %w", host, err)
	}
	var sum int64
	found := 0
	for _, line := range strings.Split(string(table), "\n") {
		name, counters, _ := strings.Cut(strings.TrimSpace(line), ":")
		if name != Port(host, LANA) && name != Port(host, LANB) {
			continue
		}
		n, err := strconv.ParseInt(strings.Fields(counters + " x")[0], 10, 64) // bytes received come first
		if err != nil {
			return 0, fmt.Errorf("count the bytes of %s: %w", host, err)
		}
		sum += n
		found++
	}
	if found != 2 {
		return 0, fmt.Errorf("count the bytes of %s: found only %d of its 2 ports", host, found)
	}
	return sum, nil
}

// The two ends of the merging unit's veth pair. muPort is on the station bus; the unit sends on MergingUnitPort.
const muPort, MergingUnitPort = "mu.bus", "mu"

// PlugInMergingUnit connects a merging unit to the station bus. It sends rate samples per second until closed.
func PlugInMergingUnit(svID string, rate uint16, second time.Duration) (*mergingunit.Unit, error) {
	if err := IP("link add", muPort, "type veth peer name", MergingUnitPort); err != nil {
		return nil, err
	}
	if err := IP("link set", muPort, "master", Bus, "up"); err != nil {
		return nil, err
	}
	if err := IP("link set", MergingUnitPort, "up"); err != nil {
		return nil, err
	}
	return mergingunit.New(MergingUnitPort, svID, rate, second)
}
