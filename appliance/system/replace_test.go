package system

import (
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/system/replace"
)

func TestSuccessorConfig(t *testing.T) {
	here := machineConfig{
		LanA:       port{MAC: "02:00:00:00:00:01", Address: "10.1.0.2/20"},
		LanB:       port{MAC: "02:00:00:00:00:02", Address: "10.2.0.2/24"},
		Management: port{MAC: "02:00:00:00:00:04", Address: "10.4.0.2/16"},
	}
	host := config.Host{Name: "host-a", LanA: "10.1.0.1", LanB: "10.2.0.1", BusBridge: "br-bus"}
	host.Management.Address = "10.4.0.1"
	at := func(macs ...string) (list []replace.PortInfo) {
		for _, mac := range macs {
			list = append(list, replace.PortInfo{MAC: mac})
		}
		return list
	}
	const a, b, bus1, bus2 = "02:00:00:00:01:01", "02:00:00:00:01:02", "02:00:00:00:01:03", "02:00:00:00:01:04"
	got, err := successorConfig(here, host, foundPorts{at(a), at(b), at(bus1), at(bus2)})
	if err != nil || got.Management != (port{bus2, "10.4.0.1/16"}) || got.Name != "host-a" || got.LanA != (port{a, "10.1.0.1/20"}) ||
		got.LanB != (port{b, "10.2.0.1/24"}) || got.Bus != (bus{port: port{MAC: bus1}, Bridge: "br-bus"}) {
		t.Errorf("successorConfig() = %+v, %v", got, err)
	}
	if got, err = successorConfig(here, host, foundPorts{at(a), at(b), at(bus1, bus2), nil}); err != nil ||
		got.Bus.MAC != "" {
		t.Errorf("two ports on the station bus: %+v, %v; want neither of them chosen", got.Bus, err)
	}
	if _, err = successorConfig(here, host, foundPorts{at(a, b), at(a, b), nil, nil}); err == nil ||
		!strings.Contains(err.Error(), "LAN A reaches 2 ports") {
		t.Errorf("connected LANs: %v; want them refused", err)
	}
}
