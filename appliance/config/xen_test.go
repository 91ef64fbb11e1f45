package config

import (
	"fmt"
	"strings"
	"testing"
)

const mixedSite = `version: 1
site: s
hosts:
  - {name: a, role: server, lan_a: 10.0.0.1, memory_for_guests_mib: 1000, bus_bridge: br, watchdog: {kind: device}}
  - {name: b, role: server, lan_a: 10.0.0.2, memory_for_guests_mib: 1000, bus_bridge: br, watchdog: {kind: device}, hypervisor: xen}
  - {name: w, role: witness, lan_a: 10.0.0.3}
guests:
  - {name: g, memory_mib: 100, mac: "52:54:00:00:00:01", budget_ms: 100, disks: [{path: /d, kind: shared}]}
  - {name: x, memory_mib: 100, mac: "52:54:00:00:00:02", budget_ms: 100, hypervisor: xen, kernel: /k, initrd: /i}
`

func TestMixedHypervisorSite(t *testing.T) {
	s, err := Parse("site.yaml", []byte(mixedSite))
	if err != nil {
		t.Fatal(err)
	}
	if s.Hosts[0].Hypervisor != "qemu" || s.Guests[0].Hypervisor != "qemu" || s.Guests[1].Hypervisor != "xen" {
		t.Errorf("hypervisors = %s, %s, %s; want qemu, qemu, xen", s.Hosts[0].Hypervisor, s.Guests[0].Hypervisor,
			s.Guests[1].Hypervisor)
	}
	for _, c := range []struct{ from, to, want string }{
		{"hypervisor: xen}\n  - {name: w", "hypervisor: vmware}\n  - {name: w", "want qemu or xen"},
		{", hypervisor: xen}\n  - {name: w", "}\n  - {name: w", "no server of this site runs xen"},
		{"hypervisor: xen, kernel",
			"hypervisor: xen, preferred_host: a, kernel", "a runs qemu, but the guest needs xen"},
		{"hypervisor: xen, kernel",
			"hypervisor: xen, tpm: true, kernel", "guests[1].tpm: a guest under Xen cannot have this yet"},
		{"hypervisor: xen, kernel",
			"hypervisor: xen, huge_pages: 2M, kernel", "guests[1].huge_pages: a guest under Xen cannot have this yet"},
		{"hypervisor: xen, kernel", "hypervisor: xen, ports: [{mac: '52:54:00:00:00:03', vlan: 7}], kernel",
			"guests[1].ports[0].vlan: a guest under Xen cannot have this yet"},
		{"hypervisor: xen, kernel",
			"hypervisor: xen, cpu: Haswell, kernel", "guests[1].cpu: a guest under Xen cannot have this yet"},
		{"hypervisor: xen, kernel", "hypervisor: xen, machine: pc-q35-10.0, kernel",
			"guests[1].machine: a guest under Xen cannot have this yet"},
		{"kernel: /k, initrd: /i", "disks: [{path: /e, kind: shared}]", "started from a kernel"},
	} {
		text := strings.Replace(mixedSite, c.from, c.to, 1)
		if _, err := Parse("site.yaml", []byte(text)); text == mixedSite || err == nil ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("with %q: %v; want %q", c.to, err, c.want)
		}
	}
}

func TestXenNeedsSharedBlockDevices(t *testing.T) {
	for disk, want := range map[string]string{
		"path: /dev/disk/by-id/a, kind: shared":              "",
		"path: /dev/disk/by-id/a, kind: shared, format: raw": "",
		"path: /srv/a.img, kind: shared":                     `disks[0].path: "/srv/a.img", but a disk under Xen is a block device`,
		"path: 'rbd:pool/image', kind: shared":               `disks[0].path: "rbd:pool/image", but a disk under Xen is a block device`,
		"path: /dev/vg/a, kind: local, size_mib: 9":          `disks[0].kind: "local", but a guest under Xen`,
		"path: /dev/vg/a, kind: local, size_mib: 9, replicate: true": "disks[0].replicate: true, " +
			"but the disks of a guest under Xen",
		"path: /dev/sr0, kind: cd":                             `disks[0].kind: "cd", but a guest under Xen`,
		"path: /dev/disk/by-id/a, kind: shared, format: qcow2": `disks[0].format: "qcow2", but a guest under Xen`,
		"path: /dev/disk/by-id/a, kind: shared, bus: scsi":     `disks[0].bus: "scsi", but under Xen`,
		"path: /dev/disk/by-id/a, kind: shared, image: debian": `disks[0].image: "debian", but disks are not created`,
	} {
		text := strings.Replace(mixedSite, "hypervisor: xen, kernel", "hypervisor: xen, disks: [{"+disk+"}], kernel", 1)
		_, err := Parse("site.yaml", []byte(text))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("with the disk %s: %v; want %q", disk, err, want)
		}
	}
}

func TestXenDefinitionRoundTrip(t *testing.T) {
	s, err := Parse("site.yaml", []byte(mixedSite))
	if err != nil {
		t.Fatal(err)
	}
	text := s.Guests[1].YAML()
	if _, err := s.ParseGuest("x.yaml", text, nil); err != nil {
		t.Errorf("ParseGuest() rejects the site's own guest: %v\n%s", err, text)
	}
}

// Each mistake is reported once, at a field that the user wrote.
func TestXenErrorNamesTheField(t *testing.T) {
	for written, want := range map[string]string{
		"disks: [{path: /dev/sr0, kind: cd}]":     `disks[0].kind: "cd"`,
		"disks: [{path: /dev/vg/a, kind: local}]": `disks[0].kind: "local"`,
		"disks: [{path: /dev/vg/a, kind: shared, replicate: true}]": "disks[0].replicate: a shared disk needs no " +
			"replica",
		"os: windows, disks: [{path: /dev/vg/a, kind: shared}]": "os: a guest under Xen cannot have this yet",
		"os: windows, ports: [{mac: '52:54:00:00:00:03'}]":      "os: a guest under Xen cannot have this yet",
		"cpus: realtime":  "cpus: a guest under Xen cannot have this yet",
		"devices: [card]": "devices: a guest under Xen cannot have this yet",
	} {
		text := strings.Replace(mixedSite, "hypervisor: xen, kernel", "hypervisor: xen, "+written+", kernel", 1)
		_, err := Parse("site.yaml", []byte(text))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("with %s: %v; want %q alone", written, err, want)
		}
	}
}

func TestOnOneServerAndStranded(t *testing.T) {
	twoForQEMU := strings.Replace(mixedSite, "  - {name: w, role: witness, lan_a: 10.0.0.3}",
		"  - {name: c, role: server, lan_a: 10.0.0.3, memory_for_guests_mib: 1000, bus_bridge: br, watchdog: {kind: "+
			"device}}", 1)
	partners := strings.NewReplacer("budget_ms: 100, disks", "budget_ms: 100, redundancy_group: p, disks", "guests:\n", `automation: {share_host: never}
guests:
  - {name: f, memory_mib: 100, mac: "52:54:00:00:00:09", budget_ms: 100, redundancy_group: p, disks: [{path: /f, kind: shared}]}
`).Replace(twoForQEMU)
	for _, c := range []struct{ what, site, alone, stranded string }{
		{"one server of each", mixedSite, "map[a:[g] b:[x]]", "map[]"},
		{"two for QEMU", twoForQEMU, "map[b:[x]]", "map[]"},
		{"partners on both for QEMU", partners, "map[b:[x]]", "map[p:[f g]]"},
	} {
		s, err := Parse("site.yaml", []byte(c.site))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(s.OnOneServer()); got != c.alone {
			t.Errorf("%s: OnOneServer() = %s; want %s", c.what, got, c.alone)
		}
		if got := fmt.Sprint(s.Stranded()); got != c.stranded {
			t.Errorf("%s: Stranded() = %s; want %s", c.what, got, c.stranded)
		}
	}
}

func TestXenRefusesQEMUsHardwareByName(t *testing.T) {
	const port, disk = "ports: [{mac: '52:54:00:00:00:03', %s}]", "disks: [{path: /dev/a, kind: shared, %s}]"
	for field, setting := range map[string]string{
		"uuid":                 "uuid: 6c1b5f0e-3b0f-4a38-9f6a-0c2f4b1a2d3e",
		"smbios":               "smbios: {system_serial: a}",
		"oem_strings":          "oem_strings: [a]",
		"clock":                "clock: localtime",
		"disable":              "disable: [hpet]",
		"topology":             "topology: {cores: 1}",
		"preferred_cpus":       "preferred_cpus: [1]",
		"realtime_priority":    "realtime_priority: 1",
		"device_addresses":     "device_addresses: {card: '0000:00:03.0'}",
		"ports[0].link":        fmt.Sprintf(port, "link: down"),
		"ports[0].pci_address": fmt.Sprintf(port, "pci_address: '0000:00:03.0'"),
		"disks[0].serial":      fmt.Sprintf(disk, "serial: a"),
		"disks[0].wwn":         fmt.Sprintf(disk, "wwn: 5000c50015ea71ad"),
		"disks[0].pci_address": fmt.Sprintf(disk, "pci_address: '0000:00:03.0'"),
	} {
		text := strings.Replace(mixedSite, "hypervisor: xen, kernel", "hypervisor: xen, "+setting+", kernel", 1)
		want := "guests[1]." + field + ": a guest under Xen cannot have this"
		if _, err := Parse("site.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %s: Parse() = %v; want %q", setting, err, want)
		}
	}
}
