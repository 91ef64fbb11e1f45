package config

import (
	"bytes"
	"fmt"
	"net"
	"slices"
	"strings"
)

// DefaultMachine type of guests.
const DefaultMachine = "pc-q35-10.0"

// Guest is one virtual machine. The site file and a guest's own definition (`bumpless guest
// add`) have the same fields.
type Guest struct {
	// Name, unique. Required.
	Name string `yaml:"name"`
	// MemoryMiB, 16 at least and no more than a server has for guests.
	// Required. VCPUs, 1 to 256; default 1.
	MemoryMiB int `yaml:"memory_mib"`
	VCPUs     int `yaml:"vcpus"`
	// HugePages that its memory is made of, 2M or 1G. Each server needs them set aside. Default none.
	HugePages string `yaml:"huge_pages"`
	// Hypervisor that the guest is made for, qemu or xen: it runs on servers that have it. Default
	// qemu.
	Hypervisor string `yaml:"hypervisor"`
	// Machine type of QEMU, with its version: both ends of a move must have
	// it. Default pc-q35-10.0; none under Xen.
	Machine string `yaml:"machine"`
	// CPU model; default max with tcg, host with kvm. Servers with different
	// CPUs need a named model. None under Xen.
	CPU string `yaml:"cpu"`
	// CPUs that its vCPUs have of the host's guest_cpus: shared, with other guests; dedicated, one for each
	// vCPU; realtime, the same, where nothing but the kernel interrupts them, and with the guest's
	// memory locked. Default shared.
	CPUs string `yaml:"cpus"`
	// Firmware boots the guest from its disks, in their order: uefi; uefi-secure, which starts
	// signed systems only; bios. Its UEFI variables go along with a move. Default uefi, and none
	// for a guest with a kernel.
	Firmware string `yaml:"firmware"`
	// Kernel, Initrd and Cmdline (2048 bytes at most) to boot directly, instead of a
	// firmware. Default none.
	Kernel  string `yaml:"kernel"`
	Initrd  string `yaml:"initrd"`
	Cmdline string `yaml:"cmdline"`
	// OS: linux, or windows, whose clock shows local time and whose disks and ports are sata
	// and e1000e where nothing else is said. Default linux.
	OS string `yaml:"os"`
	// MAC of the guest's port on the station bus. Unique: it stays the same wherever the guest
	// runs. Required, unless Ports are given.
	MAC string `yaml:"mac"`
	// Ports beside that, at most 8. Default none.
	Ports []Port `yaml:"ports"`
	// BudgetMs is the hard downtime budget: a planned move never stops the
	// guest for longer. Required. The lease must cover the stop: above LeaseMs less
	// 600 (less PetIntervalMs and 100, where that is more) the guest cannot be moved.
	BudgetMs int `yaml:"budget_ms"`
	// RedundancyGroup: guests of one group never share a host and never move
	// at the same time. Default none.
	RedundancyGroup string `yaml:"redundancy_group"`
	// WhenIsolated says what the guest does when its host reaches no quorum. run: it runs
	// on, and no other host starts it before its host, a fence or a person has said that
	// it stopped. stop: it is killed after the lease, so that another host starts it after
	// the waiting period. Default run where the guest's partners hold all other servers,
	// otherwise stop.
	WhenIsolated string `yaml:"when_isolated"`
	// PreferredHost; default none.
	PreferredHost string `yaml:"preferred_host"`
	// Autostart the guest when it is first seen; default true. Later the
	// operator's last order stands.
	Autostart *bool `yaml:"autostart"`
	// Disks, at most 8, in the order in which they are booted; /dev/vda, /dev/vdb, … in a guest
	// with virtio disks only, /dev/xvda, /dev/xvdb, … under Xen. Default none.
	Disks []Disk `yaml:"disks"`
	// HeartbeatMs is the cycle time of the protection in the guest, which writes a line in each
	// cycle to the virtio-serial port org.bumpless.heartbeat; 10 to 60000. Default 0: the guest
	// has no such port, which would make the stop of each move 2 ms longer.
	HeartbeatMs int `yaml:"heartbeat_ms"`
	// Streams that the guest publishes, at most 64; default none.
	Streams []Stream `yaml:"streams"`
	// Display gives the guest a screen and a pointer; default false. Agent gives it the port of
	// QEMU's guest agent; default false. Each device makes the stop of a move 1 to 3 ms longer.
	Display bool `yaml:"display"`
	Agent   bool `yaml:"agent"`
	// Devices of the host that the guest has for itself, by their names in hosts[].devices. Such a
	// guest cannot move while it runs. Default none.
	Devices []string `yaml:"devices"`
	// TPM gives it a TPM 2.0, as Windows 11 wants; default false. Its keys go along with a move.
	TPM bool `yaml:"tpm"`
	// Watchdog of the guest itself (Intel 6300ESB), and what it does when the guest hangs: reset
	// or poweroff. Default none.
	Watchdog string `yaml:"watchdog"`
}

// Port of a guest.
type Port struct {
	// Network by its name: station is the station bus, others are in hosts[].networks. Default
	// station.
	Network string `yaml:"network"`
	// MAC, unique in the site. Required.
	MAC string `yaml:"mac"`
	// VLAN that the port is in, 1 to 4094: the guest's frames have no tag, the network's have it. The
	// network's bridge must filter VLANs on every server. Default none: tags pass as they are.
	VLAN int `yaml:"vlan"`
	// Model: virtio, or e1000e for a system without virtio drivers. Default virtio; e1000e with
	// os: windows.
	Model string `yaml:"model"`
	// Vhost has the host's kernel carry the frames of a virtio port (vhost-net), so that they do not
	// wait for QEMU's main thread. Default false: what it adds to the stop of a move is not measured.
	Vhost bool `yaml:"vhost"`
	// StandbyFor is one of the guest's devices, a network card: the port takes its place while the
	// guest moves, so that it can. The guest's system must join the two (Linux does: net_failover),
	// and the card must have the port's MAC. Default none.
	StandbyFor string `yaml:"standby_for"`
}

// Words of a definition.
const (
	FirmwareUEFI       = "uefi"
	FirmwareUEFISecure = "uefi-secure"
	FirmwareBIOS       = "bios"

	Linux   = "linux"
	Windows = "windows"

	CPUsShared    = "shared"
	CPUsDedicated = "dedicated"
	CPUsRealtime  = "realtime"

	StationNetwork = "station"
	ModelVirtio    = "virtio"
	ModelE1000e    = "e1000e"
)

// maxPorts bounds a guest's ports.
const maxPorts = 8

// Starts tells whether the guest is to be started when it is first seen.
func (g Guest) Starts() bool { return g.Autostart == nil || *g.Autostart }

// AllPorts of the guest, that of its MAC first.
func (g Guest) AllPorts() []Port {
	if g.MAC == "" {
		return g.Ports
	}
	model, _ := g.standardDevices()
	return append([]Port{{Network: StationNetwork, MAC: g.MAC, Model: model}}, g.Ports...)
}

// standardDevices are the models that the guest's system surely has drivers for.
func (g Guest) standardDevices() (port, disk string) {
	if g.OS == Windows {
		return ModelE1000e, BusSATA
	}
	return ModelVirtio, BusVirtio
}

// BridgeOf a network on the host; "" where it has none.
func (h Host) BridgeOf(network string) string {
	if network == StationNetwork {
		return h.BusBridge
	}
	return h.Networks[network]
}

// guestDefaults fills the fields that has says were not written.
func (s Site) guestDefaults(g *Guest, at string, has func(field string) bool) {
	text := func(field string, value *string, standard string) {
		if !has(at + field) {
			*value = standard
		}
	}
	if !has(at + ".vcpus") {
		g.VCPUs = 1
	}
	text(".hypervisor", &g.Hypervisor, QEMUHypervisor)
	machine, cpu, firmware := DefaultMachine, "host", FirmwareUEFI
	if s.QEMU.Accel == "tcg" {
		cpu = "max"
	}
	if g.Hypervisor == XenHypervisor {
		machine, cpu = "", ""
	}
	text(".machine", &g.Machine, machine)
	text(".cpu", &g.CPU, cpu)
	text(".cpus", &g.CPUs, CPUsShared)
	text(".os", &g.OS, Linux)
	if g.Kernel != "" {
		firmware = ""
	}
	text(".firmware", &g.Firmware, firmware)
	text(".when_isolated", &g.WhenIsolated, s.standardIsolation(*g))
	model, bus := g.standardDevices()
	for i := range g.Ports {
		port := fmt.Sprintf(".ports[%d]", i)
		text(port+".network", &g.Ports[i].Network, StationNetwork)
		text(port+".model", &g.Ports[i].Model, model)
	}
	for i := range g.Streams {
		if !has(fmt.Sprintf("%s.streams[%d].rate_per_s", at, i)) {
			g.Streams[i].RatePerS = 4000
		}
	}
	for i := range g.Disks {
		d, disk := &g.Disks[i], fmt.Sprintf(".disks[%d]", i)
		text(disk+".format", &d.Format, FormatRaw)
		text(disk+".bus", &d.Bus, map[bool]string{true: BusSATA, false: bus}[d.Kind == DiskCD])
	}
}

func (c *checker) guest(at string, g Guest, s Site, seen map[string]string) {
	c.must(name.MatchString(g.Name), at+".name", "%.60q: %s", g.Name, nameRule)
	c.unique(at+".name", "guest", g.Name, seen)
	c.between(at+".memory_mib", g.MemoryMiB, 16, 16<<20)
	c.between(at+".vcpus", g.VCPUs, 1, 256)
	c.ports(at, g, s, seen)
	c.must(g.BudgetMs > s.Move.MarginMs && g.BudgetMs <= 600_000, at+".budget_ms", "%d, want more than move.margin_ms (%d) and at most 600000", g.BudgetMs, s.Move.MarginMs)
	c.boots(at, g)
	c.hypervisor(at, g, s)
	if g.Hypervisor != XenHypervisor {
		c.must(machine.MatchString(g.Machine), at+".machine", "%.60q is not a machine type, such as pc-q35-10.0", g.Machine)
		c.must(cpu.MatchString(g.CPU), at+".cpu", "%.60q is not a CPU model, such as host or EPYC,+x2apic", g.CPU)
		c.knownDevices(at+".devices", g, s)
	}
	c.ownCPUs(at+".cpus", g, s)
	if g.HugePages != "" {
		c.oneOf(at+".huge_pages", g.HugePages, "2M", "1G")
		c.must(g.MemoryMiB%max(1, map[string]int{"2M": 2, "1G": 1024}[g.HugePages]) == 0, at+".memory_mib", "%d is no multiple of its huge pages of %s", g.MemoryMiB, g.HugePages)
	}
	c.oneOf(at+".os", g.OS, Linux, Windows)
	c.must(g.RedundancyGroup == "" || name.MatchString(g.RedundancyGroup), at+".redundancy_group", "%.60q: %s", g.RedundancyGroup, nameRule)
	c.must(g.MemoryMiB <= largest(s), at+".memory_mib", "%d fits no server: the largest has %d for guests", g.MemoryMiB, largest(s))
	c.oneOf(at+".when_isolated", g.WhenIsolated, IsolatedRun, IsolatedStop)
	if g.PreferredHost != "" {
		h, ok := s.Host(g.PreferredHost)
		c.must(ok && mayServe(h), at+".preferred_host", "%.60q is not a server of this site", g.PreferredHost)
		c.must(!ok || h.Hypervisor == g.Hypervisor, at+".preferred_host", "%s runs %s, the guest is made for %s", h.Name, h.Hypervisor, g.Hypervisor)
	}
	c.disks(at+".disks", g, seen)
	c.replicas(at, g)
	if g.HeartbeatMs != 0 {
		c.between(at+".heartbeat_ms", g.HeartbeatMs, 10, 60_000)
	}
	c.streams(at+".streams", g.Streams)
	if g.Watchdog != "" {
		c.oneOf(at+".watchdog", g.Watchdog, "reset", "poweroff")
	}
}

func (c *checker) knownDevices(field string, g Guest, s Site) {
	for i, device := range g.Devices {
		known := slices.ContainsFunc(s.Hosts, func(h Host) bool { return h.Devices[device] != "" })
		c.must(known, fmt.Sprintf("%s[%d]", field, i), "%.60q is no device of any host: name its PCI address in hosts[].devices", device)
	}
}

// ownCPUs: each server must have as many as the guest wants for itself.
func (c *checker) ownCPUs(field string, g Guest, s Site) {
	c.oneOf(field, g.CPUs, CPUsShared, CPUsDedicated, CPUsRealtime)
	if g.CPUs == CPUsShared || g.CPUs == CPUsRealtime && g.Hypervisor == XenHypervisor { // which cannot have them
		return
	}
	for _, h := range s.Hosts {
		c.must(!mayServe(h) || len(h.GuestCPUs) >= g.VCPUs, field, "%s, but server %s has %d CPUs for guests alone, and the guest has %d vCPUs: name them in hosts[].guest_cpus", g.CPUs, h.Name, len(h.GuestCPUs), g.VCPUs)
	}
}

func (c *checker) oneOf(field, value string, words ...string) {
	c.must(slices.Contains(words, value), field, "%.60q, want %s", value, list(words, "or"))
}

// boots: either a kernel, or a firmware and a disk to boot from.
func (c *checker) boots(at string, g Guest) {
	if g.Kernel == "" && !c.has(at+".kernel") {
		c.must(g.Initrd == "" && g.Cmdline == "", at+".kernel", "missing: initrd and cmdline belong to one")
		c.oneOf(at+".firmware", g.Firmware, FirmwareUEFI, FirmwareUEFISecure, FirmwareBIOS)
		c.must(len(g.Disks) > 0, at, "nothing to boot from: give the guest disks, or a kernel and an initrd")
		return
	}
	c.must(g.Firmware == "", at+".firmware", "%.60q, but a guest with a kernel is booted without one: leave it out", g.Firmware)
	c.path(at+".kernel", g.Kernel, maxPath)
	c.path(at+".initrd", g.Initrd, maxPath)
	c.must(len(g.Cmdline) <= 2048, at+".cmdline", "%d bytes, the kernel takes 2048", len(g.Cmdline))
}

func (c *checker) ports(at string, g Guest, s Site, seen map[string]string) {
	if g.MAC != "" || !c.has(at+".ports") {
		c.mac(at+".mac", g.MAC, seen)
	}
	c.must(len(g.Ports) <= maxPorts, at+".ports", "%d ports, at most %d", len(g.Ports), maxPorts)
	for i, p := range g.Ports {
		field := fmt.Sprintf("%s.ports[%d]", at, i)
		c.mac(field+".mac", p.MAC, seen)
		c.between(field+".vlan", p.VLAN, 0, 4094)
		c.oneOf(field+".model", p.Model, ModelVirtio, ModelE1000e)
		c.must(!p.Vhost || p.Model != ModelE1000e, field+".vhost", "a port of the model %s cannot have it: want virtio", p.Model)
		c.standIn(field, i, g)
		for _, h := range s.Hosts {
			c.must(!mayServe(h) || h.BridgeOf(p.Network) != "", field+".network",
				"%.60q is no network of server %s: name its bridge there in hosts[].networks", p.Network, h.Name)
		}
	}
}

// standIn of the guest's i-th port.
func (c *checker) standIn(field string, i int, g Guest) {
	device := g.Ports[i].StandbyFor
	if device == "" || g.Hypervisor == XenHypervisor { // which has no devices of the host
		return
	}
	field += ".standby_for"
	c.must(slices.Contains(g.Devices, device), field, "%.60q is no device of the guest: name it in its devices", device)
	c.must(g.Ports[i].Model == ModelVirtio, field, "a port of the model %s cannot take a device's place: want virtio", g.Ports[i].Model)
	c.must(strings.Contains(g.Machine, "q35"), field, "a machine %s cannot unplug a device: want a q35", g.Machine)
	for _, other := range g.Ports[:i] {
		c.must(other.StandbyFor != device, field, "another port stands in for %s already", device)
	}
}

func (c *checker) mac(field, mac string, seen map[string]string) {
	hw, err := net.ParseMAC(mac)
	station := err == nil && len(hw) == 6 && hw[0]&1 == 0 && !bytes.Equal(hw, make([]byte, 6))
	c.must(station, field, "%.60q is not the address of one station, such as 52:54:00:12:34:56", mac)
	c.unique(field, "mac", hw.String(), seen)
}

// QEMUMachines are the machine types of the site file's guests; the default one where it has none.
func (s Site) QEMUMachines() (types []string) {
	for _, g := range s.Guests {
		if g.Hypervisor == QEMUHypervisor && !slices.Contains(types, g.Machine) {
			types = append(types, g.Machine)
		}
	}
	if len(types) == 0 {
		return []string{DefaultMachine}
	}
	return types
}
