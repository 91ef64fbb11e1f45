package config

import (
	"reflect"
	"strings"
	"testing"
)

// station returns a site with one server and two networks.
func station(t *testing.T) Site {
	s, err := Parse("site.yaml", []byte(`version: 1
site: s
hosts: [{name: a, role: server, lan_a: 10.0.0.1, memory_for_guests_mib: 8192, bus_bridge: br, networks: {scada: br-scada}, watchdog: {kind: device}}]
guests: [{name: old, memory_mib: 64, mac: "52:54:00:00:00:01", budget_ms: 100, disks: [{path: /old, kind: shared}]}]
`))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

const gateway = `name: gateway
memory_mib: 4096
budget_ms: 300
os: windows
mac: 52:54:00:00:00:02
ports: [{network: scada, mac: "52:54:00:00:00:03"}]
disks:
  - {path: /srv/gateway.qcow2, kind: shared, format: qcow2}
  - {path: /srv/install.iso, kind: cd}
`

func TestGuestDefinitionRoundTrip(t *testing.T) {
	s := station(t)
	g, err := s.ParseGuest("gateway.yaml", []byte(gateway), s.Guests)
	if err != nil {
		t.Fatal(err)
	}
	if g.Firmware != FirmwareUEFI || g.Disks[0].Bus != BusSATA || g.Disks[1].Bus != BusSATA || len(g.AllPorts()) != 2 ||
		g.AllPorts()[0].Model != ModelE1000e {
		t.Errorf("ParseGuest() = %+v; want UEFI, SATA and two e1000e for windows", g)
	}
	text := g.YAML()
	again, err := s.ParseGuest("again.yaml", text, s.Guests)
	if err != nil || !reflect.DeepEqual(again, g) {
		t.Errorf("ParseGuest(g.YAML()) = %+v, %v; want %+v\n%s", again, err, g, text)
	}
}

func TestParseGuestErrors(t *testing.T) {
	s := station(t)
	for _, c := range []struct{ old, new, want string }{
		{"memory_mib: 4096", "memory: 4096", `definition g.yaml:2:1: $: unknown field "memory"`},
		{"memory_mib: 4096", "memory_mib: 9000", "definition g.yaml:2:13: $.memory_mib: 9000 MiB fits no server"},
		{"network: scada",
			"network: dmz", `definition g.yaml:6:19: $.ports[0].network: "dmz" is not a network of server a`},
		{"00:00:02", "00:00:01", "mac 52:54:00:00:00:01 is used by guest old already"},
		{"/srv/gateway.qcow2", "/old", "disk /old is used by guest old already"},
		{"budget_ms: 300", "budget_ms: 300\nkernel: /k", "boots without firmware"},
	} {
		text := strings.Replace(gateway, c.old, c.new, 1)
		if c.want == "boots without firmware" {
			text = strings.Replace(text, "os: windows", "firmware: bios", 1)
		}
		if _, err := s.ParseGuest("g.yaml", []byte(text), s.Guests); err == nil ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: ParseGuest() = %v; want %s", c.new, err, c.want)
		}
	}
	if _, err := s.ParseGuest("g.yaml", []byte("name: x\nmemory_mib: 64\nbudget_ms: 100\nports: []\n"),
		nil); err == nil || !strings.Contains(err.Error(), "nothing to boot from") {
		t.Errorf("a guest without disks: ParseGuest() = %v; want it refused", err)
	}
}

func TestInvalidNetworksAreRejected(t *testing.T) {
	for networks, want := range map[string]string{
		"{station: br-x}": "networks: the network station is defined by bus_bridge",
		"{process: a/b}":  `networks: process: "a/b" is not the name of a network interface`,
		"{a: br, a: br}":  `mapping key "a" already defined`,
		"{A_B: br}":       `networks: "A_B": want 1 to 32 of`,
	} {
		text := strings.Replace(string(Example), "bus_bridge: br-bus", "bus_bridge: br-bus\n    networks: "+networks, 1)
		if _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("networks: %s: Parse() = %v; want %s", networks, err, want)
		}
	}
}

func TestASectionThatIsAddedTwiceIsRejectedWithTheRemedy(t *testing.T) {
	text := string(Example) + "management:\n  web: {enabled: true}\nmanagement:\n  metrics: {enabled: true}\n"
	if _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), "write the key once") {
		t.Errorf("Parse() = %v; want the advice to merge the sections", err)
	}
}

func TestDevicesOfHostsAreChecked(t *testing.T) {
	s := station(t)
	s.Hosts[0].Devices = map[string]string{"card": "0000:07:00.0"}
	for devices, want := range map[string]string{
		"[card]": "",
		"[disk]": `$.devices[0]: "disk" is not a device of any host`,
	} {
		_, err := s.ParseGuest("g", []byte(gateway+"devices: "+devices+"\n"), nil)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("devices: %s: ParseGuest() = %v; want %q", devices, err, want)
		}
	}
	for ports, want := range map[string]string{
		"ports: [{mac: 52:54:00:00:00:07, model: e1000e, vhost: true}]": "vhost: port model e1000e does not support " +
			"vhost",
	} {
		_, err := s.ParseGuest("g",
			[]byte("name: x\nmemory_mib: 64\nbudget_ms: 100\nkernel: /k\ninitrd: /i\n"+ports+"\n"), nil)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: ParseGuest() = %v; want %q", ports, err, want)
		}
	}
	text := strings.Replace(string(Example), "bus_bridge: br-bus", "bus_bridge: br-bus\n    devices: {card: eth0}", 1)
	if _, err := Parse("f", []byte(text)); err == nil ||
		!strings.Contains(err.Error(), `card: "eth0" is not a PCI address`) {
		t.Errorf("a device with an invalid PCI address: Parse() = %v; want an error that names it", err)
	}
}

func FuzzParseGuest(f *testing.F) {
	f.Add([]byte(gateway))
	f.Add([]byte("name: x\nports: {a: b}\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		g, err := Site{Hosts: []Host{{Role: Server, BusBridge: "br", MemoryForGuestsMiB: 1 << 20}}}.ParseGuest("f", b,
			nil)
		if err != nil {
			return
		}
		if _, err := decode("written", g.YAML(), &Guest{}); err != nil {
			t.Errorf("a guest that was read cannot be written: %v", err)
		}
	})
}
