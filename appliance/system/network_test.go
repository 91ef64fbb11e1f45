package system

import (
	"net"
	"slices"
	"strings"
	"testing"
)

func ports(t *testing.T, list ...string) (found []net.Interface) {
	t.Helper()
	for _, text := range list {
		name, mac, _ := strings.Cut(text, " ")
		address, err := net.ParseMAC(mac)
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, net.Interface{Name: name, HardwareAddr: address})
	}
	return found
}

// lines returns the `ip -batch` input for a host on which the devices in made already exist.
func lines(c machineConfig, vlans []vlan, ports []net.Interface, made ...string) (string, error) {
	n := networks{ports: ports, exists: func(name string) bool { return slices.Contains(made, name) }}
	n.set(c, vlans)
	return strings.Join(n.lines, "\n"), n.problems
}

func TestPortsAreNamedAfterTheirUse(t *testing.T) {
	// The kernel has numbered the ports differently than at the last boot.
	got, err := lines(validConfig(), nil,
		ports(t, "eth0 52:54:00:77:01:03", "eth1 52:54:00:77:01:01", "eth2 52:54:00:77:01:02"))
	want := `link set dev lo up
link set dev eth1 down
link set dev eth1 name lan-a
address replace 10.77.1.1/24 dev lan-a
link set dev lan-a up
link set dev eth2 down
link set dev eth2 name lan-b
address replace 10.77.2.1/24 dev lan-b
link set dev lan-b up
link set dev eth0 down
link set dev eth0 name bus
link add br-bus type bridge stp_state 0 forward_delay 0 group_fwd_mask 0x4000
link set dev bus master br-bus
link set dev bus up
link set dev br-bus up`
	if err != nil || got != want {
		t.Errorf("lines = %v\n%s\nwant\n%s", err, got, want)
	}
}

func TestExistingDevicesAreKept(t *testing.T) {
	got, err := lines(validConfig(), []vlan{{20, "br-proc"}},
		ports(t, "lan-a 52:54:00:77:01:01", "lan-b 52:54:00:77:01:02",
			"bus 52:54:00:77:01:03"), "br-bus", "bus.20", "br-proc")
	if err != nil || strings.Contains(got, " name ") || strings.Contains(got, " down") ||
		strings.Contains(got, "link add") {
		t.Errorf("lines() of a host that is up = %v\n%s", err, got)
	}
}

func TestAReplacedCardIsNamedAndTheOtherLANComesUp(t *testing.T) {
	got, err := lines(validConfig(), nil, ports(t, "eth0 52:54:00:00:00:09", "eth1 52:54:00:77:01:02"))
	if err == nil || !strings.Contains(err.Error(), "52:54:00:77:01:01 that is configured for lan-a") {
		t.Errorf("lines() = %v; want LAN A's port named", err)
	}
	if !strings.Contains(got, "link set dev lan-b up") {
		t.Errorf("LAN B does not come up:\n%s", got)
	}
}

func TestPRPBusWithVLAN(t *testing.T) {
	c := validConfig()
	c.Bus.MACB = "52:54:00:77:01:04"
	got, err := lines(c, []vlan{{20, "br-proc"}}, ports(t, "lan-a 52:54:00:77:01:01", "lan-b 52:54:00:77:01:02",
		"eth2 52:54:00:77:01:03", "eth3 52:54:00:77:01:04"))
	want := `link set dev eth2 down
link set dev eth2 name bus-a
link set dev eth3 down
link set dev eth3 name bus-b
link set dev bus-a mtu 1506
link set dev bus-b mtu 1506
link add bus type veth peer name bus-inside
link add bus-prp type hsr slave1 bus-a slave2 bus-b interlink bus-inside proto 1
link set dev bus-a up
link set dev bus-b up
link set dev bus-inside up
link set dev bus-prp up
link add br-bus type bridge stp_state 0 forward_delay 0 group_fwd_mask 0x4000
link set dev bus master br-bus
link set dev bus up
link set dev br-bus up
link add link bus name bus.20 type vlan id 20
link add br-proc type bridge stp_state 0 forward_delay 0 group_fwd_mask 0x4000
link set dev bus.20 master br-proc
link set dev bus.20 up
link set dev br-proc up`
	if err != nil || !strings.HasSuffix(got, want) {
		t.Errorf("lines() = %v\n%s\nwant at its end\n%s", err, got, want)
	}
}
