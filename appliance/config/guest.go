package config

import (
	"bytes"
	"cmp"
	"fmt"
	"net"
	"slices"

	"bumpless/ha/plan"
)

// DefaultMachine is the default QEMU machine type of a guest.
const DefaultMachine = "pc-q35-10.0"

// Guest is one virtual machine. An entry under guests in the configuration and a definition file for
// `bumpless guest add` have the same fields.
type Guest struct {
	// Name identifies the guest and must be unique in the site. It has 1 to 32 of a-z, 0-9 and -, with no - at the
	// start or end. Required.
	Name string `yaml:"name"`
	// MemoryMiB is the guest's memory in MiB. It must be at least 16, and at most the largest
	// memory_for_guests_mib of any server. Required.
	MemoryMiB int `yaml:"memory_mib"`
	// VCPUs is the number of virtual CPUs, 1 to 256. Default 1.
	VCPUs int `yaml:"vcpus"`
	// Topology arranges the vCPUs in sockets, dies, cores and threads. Default: one socket, with a core for each vCPU.
	Topology Topology `yaml:"topology"`
	// HugePages backs the guest's memory with huge pages of this size, 2M or 1G. Each server must have the pages
	// reserved, and memory_mib must be a multiple of the size. Default none.
	HugePages string `yaml:"huge_pages"`
	// Hypervisor is qemu or xen. The guest runs only on servers with the same hypervisor. Default qemu.
	Hypervisor string `yaml:"hypervisor"`
	// Machine is the versioned QEMU machine type. The source and the destination of a move must both support it.
	// Not allowed under Xen. Default pc-q35-10.0.
	Machine string `yaml:"machine"`
	// CPU is the QEMU CPU model, with optional flags, such as EPYC,+x2apic. If the servers have different CPUs,
	// name a model that all of them support. Not allowed under Xen. Default host with kvm, max with tcg.
	CPU string `yaml:"cpu"`
	// CPUs sets how the vCPUs use the host's guest_cpus. With shared, they share those CPUs with other guests. With
	// dedicated, each vCPU has a CPU of its own. With realtime, each vCPU has a CPU of its own on which only the
	// kernel can interrupt it, and the guest's memory is locked. Default shared.
	CPUs string `yaml:"cpus"`
	// PreferredCPUs lists, for each vCPU, the host CPU to pin it to. If that CPU is in use or is not among the
	// server's guest_cpus, the vCPU gets another one. It needs cpus: dedicated or realtime. Default none.
	PreferredCPUs []int `yaml:"preferred_cpus"`
	// RealtimePriority is the SCHED_FIFO priority of the vCPUs, at most 99. It needs cpus: realtime. Default 1.
	RealtimePriority int `yaml:"realtime_priority"`
	// UUID is the machine's UUID as the guest reads it from SMBIOS, in lower case. Default: all zeros.
	UUID string `yaml:"uuid"`
	// SMBIOS sets strings of at most 255 bytes in the guest's SMBIOS tables, such as {system_serial: ABC-123}. A key
	// is TABLE_FIELD. The table bios has vendor, version, date and release. The tables system, baseboard and chassis
	// have manufacturer, version and serial. In addition, system has product, sku and family, baseboard has product,
	// asset and location, and chassis has asset and sku. Default: QEMU's strings.
	SMBIOS map[string]string `yaml:"smbios"`
	// OEMStrings lists at most 16 OEM strings (SMBIOS type 11) of at most 255 bytes. Default none.
	OEMStrings []string `yaml:"oem_strings"`
	// Clock is the time that the guest's real-time clock shows at its start: utc, localtime (the server's time zone,
	// which is UTC on an appliance), a time zone such as Europe/Paris, or an offset below 24 hours such as utc+3600s.
	// Default utc, or localtime with os: windows.
	Clock string `yaml:"clock"`
	// Disable lists functions of the chipset that the guest must not see: hpet (the high precision event timer), s3
	// (suspend to memory), s4 (suspend to disk) and vmport (VMware's I/O port). Default none.
	Disable []string `yaml:"disable"`
	// Firmware boots the guest from its disks, in the listed sequence. It is uefi, uefi-secure (Secure Boot, which
	// starts only signed systems) or bios. UEFI variables move with the guest. Not allowed together with kernel.
	// Default uefi.
	Firmware string `yaml:"firmware"`
	// Kernel is the absolute path of a kernel to boot directly, without firmware. Required under Xen. Default none.
	Kernel string `yaml:"kernel"`
	// Initrd is the absolute path of the initial RAM disk. Required with kernel, and not allowed without it.
	Initrd string `yaml:"initrd"`
	// Cmdline is the kernel command line, at most 2048 bytes. Allowed only with kernel. Default none.
	Cmdline string `yaml:"cmdline"`
	// OS is linux or windows. With windows, the guest gets Hyper-V's CPU flags, clock defaults to localtime, disks
	// default to sata, and ports default to e1000e. Default linux.
	OS string `yaml:"os"`
	// MAC is the address of the guest's port on the station bus. It must be unique in the site, and it stays the
	// same on every server. Required unless ports is set.
	MAC string `yaml:"mac"`
	// Ports lists network ports in addition to the port that mac defines, at most 8. Default none.
	Ports []Port `yaml:"ports"`
	// SourceMACs lists further source addresses that the guest may use in its frames, at most 32, for software that
	// sends from addresses of its own. The entry any allows every address, for a guest that is a bridge or a RedBox.
	// Frames from other addresses are dropped, and raise an alarm. The addresses of all of the guest's ports are always
	// allowed, and a guest with several ports may forward HSR frames. A change applies at once. Default none.
	SourceMACs []string `yaml:"source_macs"`
	// MaxFramesPerS limits the frames that the guest sends through each port, per second, 100 to 10000000. GOOSE,
	// Sampled Values and all other frames each have this limit, and a burst of one second's frames passes. The excess
	// is dropped, and raises an alarm. A change applies at once. Default 0, which means 50000 plus twice the rate_per_s
	// of each stream.
	MaxFramesPerS int `yaml:"max_frames_per_s"`
	// BudgetMs is the hard downtime budget in milliseconds: a planned move never pauses the guest for longer. It
	// must be above move.margin_ms and at most 600000. The lease must cover the pause, so the guest cannot move if
	// the budget exceeds timing.lease_ms minus 600 (or minus up to 2100 if timing.election_ms is above 1000).
	// Required.
	BudgetMs int `yaml:"budget_ms"`
	// RedundancyGroup names a group of partners, such as Main 1 and Main 2 of a bay. Guests of one group never
	// share a host and never move at the same time. Default none.
	RedundancyGroup string `yaml:"redundancy_group"`
	// Failover selects who may start the guest. With auto, the guest is killed when its host loses the quorum, and
	// another server starts it after the failover delay. With fenced, it keeps running, its host restarts it after a
	// crash, and another server starts it only after a fence device or an operator confirms that its host is off. With
	// pinned, its host also starts it after a reboot without a quorum, and only an operator's confirmation lets another
	// server start it. Default: auto while another server could take the guest, otherwise pinned.
	Failover plan.Failover `yaml:"failover"`
	// Standby selects when another server keeps a copy of the guest's memory current, so that a move has almost nothing
	// left to send. With auto, it does so while the guest's server is unhealthy or prepared for a drain. With warm, it
	// always does so, and with off, never. Tracking the guest's writes adds to its latency, and the copy takes the
	// guest's memory on the other server. A guest under Xen or with devices has no standby. Default auto.
	Standby string `yaml:"standby"`
	// PreferredHost names the server on which the guest should preferably run. Default none.
	PreferredHost string `yaml:"preferred_host"`
	// Autostart starts the guest when it is added. After that, the operator's last start or stop request applies.
	// Default true.
	Autostart *bool `yaml:"autostart"`
	// Disks lists the guest's disks in boot sequence, at most 8. A guest with only virtio disks sees them as
	// /dev/vda, /dev/vdb and so on; under Xen they are /dev/xvda, /dev/xvdb and so on. Default none.
	Disks []Disk `yaml:"disks"`
	// HeartbeatMs is the cycle time of the protection application in the guest, in milliseconds, 10 to 60000. The
	// application must write one line per cycle to the virtio-serial port org.bumpless.heartbeat. The port adds
	// 2 ms to the blackout of each move. Default 0: the guest has no such port.
	HeartbeatMs int `yaml:"heartbeat_ms"`
	// Streams lists the GOOSE and Sampled Values streams that the guest publishes, at most 64. Default none.
	Streams []Stream `yaml:"streams"`
	// BootTimeoutS is the longest time from a start or a reset until the guest publishes its streams and its
	// heartbeat, in seconds, 0 to 3600. Until then it counts as starting, not as silent. Default 0, which means 120.
	BootTimeoutS int `yaml:"boot_timeout_s"`
	// RestartWhenSilentMs restarts the guest when it has sent no GOOSE and no Sampled Values, or no heartbeat, for
	// this long, in milliseconds, 1000 to 3600000. It needs streams or heartbeat_ms. A guest that has panicked is
	// always restarted. Default 0: a silent guest only raises an alarm.
	RestartWhenSilentMs int `yaml:"restart_when_silent_ms"`
	// Display gives the guest a screen and a pointing device. Each device adds 1 to 3 ms to the blackout of a move.
	// Default false.
	Display bool `yaml:"display"`
	// Agent gives the guest a port for the QEMU guest agent. The port adds 1 to 3 ms to the blackout of a move.
	// Default false.
	Agent bool `yaml:"agent"`
	// Devices lists PCI devices of the host to pass through to the guest, by their names in hosts[].devices. Such a
	// guest cannot move while it runs. Default none.
	Devices []string `yaml:"devices"`
	// DeviceAddresses maps entries of devices to their PCI addresses in the guest, as in ports[].pci_address.
	// Default none.
	DeviceAddresses map[string]string `yaml:"device_addresses"`
	// TPM gives the guest a TPM 2.0, which Windows 11 requires. Its keys move with the guest. Default false.
	TPM bool `yaml:"tpm"`
	// Watchdog gives the guest its own watchdog device (Intel 6300ESB) and sets the action when the guest hangs,
	// reset or poweroff. Default none.
	Watchdog string `yaml:"watchdog"`
}

// Port is a network interface of a guest.
type Port struct {
	// Network is the name of the network to connect to. The name station means the station bus; define other
	// networks in hosts[].networks on every server. Default station.
	Network string `yaml:"network"`
	// MAC is the port's Ethernet address. It must be unique in the site. Required.
	MAC string `yaml:"mac"`
	// VLAN makes the port an access port of this VLAN, 1 to 4094. Frames are untagged in the guest and tagged on
	// the network. The network's bridge must have VLAN filtering enabled on every server. Default none: tags pass
	// through unchanged.
	VLAN int `yaml:"vlan"`
	// Model is virtio, or e1000e for an operating system without virtio drivers. Default virtio, or e1000e with
	// os: windows.
	Model string `yaml:"model"`
	// Vhost lets the host's kernel forward the frames of a virtio port (vhost-net), so that they do not wait for
	// QEMU's main thread. Default false, because its effect on the blackout of a move has not been measured.
	Vhost bool `yaml:"vhost"`
	// Link is up, or down for a port whose cable is unplugged. Default up.
	Link string `yaml:"link"`
	// PCIAddress is the port's address in the guest, from which Linux derives its name. It is a slot of bus 00, such
	// as 0000:00:03.0, or on a q35 machine slot 00 of a bus up to 7f, such as 0000:01:00.0 for enp1s0. Each such bus
	// adds a device, and thus a few ms to the blackout of a move. Default: the next free slot of bus 00.
	PCIAddress string `yaml:"pci_address"`
}

// Values of the enumerated fields of Guest and Port.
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

// maxPorts is the maximum length of Guest.Ports.
const maxPorts = 8

// AnySourceMAC is the entry of Guest.SourceMACs that allows every address.
const AnySourceMAC = "any"

const (
	maxSourceMACs = 32
	// defaultFramesPerS is enough for ten undeclared Sampled Values streams of 4800 frames per second.
	defaultFramesPerS = 50_000
)

// FrameLimit returns MaxFramesPerS, or its default.
func (g Guest) FrameLimit() int {
	limit := defaultFramesPerS
	for _, s := range g.Streams {
		limit += 2 * s.RatePerS
	}
	return cmp.Or(g.MaxFramesPerS, limit)
}

// OwnCPUs returns the number of host CPUs that the guest needs for itself alone.
func (g Guest) OwnCPUs() int {
	if g.CPUs == CPUsDedicated || g.CPUs == CPUsRealtime {
		return g.VCPUs
	}
	return 0
}

// Starts reports whether the guest starts automatically when it is added.
func (g Guest) Starts() bool { return g.Autostart == nil || *g.Autostart }

// AllPorts returns all network ports of the guest. The port defined by g.MAC, if any, comes first.
func (g Guest) AllPorts() []Port {
	if g.MAC == "" {
		return g.Ports
	}
	model, _ := g.defaultDevices()
	return append([]Port{{Network: StationNetwork, MAC: g.MAC, Model: model}}, g.Ports...)
}

// defaultDevices returns the port model and disk bus for which the guest's OS has built-in drivers.
func (g Guest) defaultDevices() (port, disk string) {
	if g.OS == Windows {
		return ModelE1000e, BusSATA
	}
	return ModelVirtio, BusVirtio
}

// BridgeOf returns the host's bridge for the named network, or "" if it has none.
func (h Host) BridgeOf(network string) string {
	if network == StationNetwork {
		return h.BusBridge
	}
	return h.Networks[network]
}

// Values of Guest.Standby.
const (
	StandbyAuto = "auto"
	StandbyWarm = "warm"
	StandbyOff  = "off"
)

// AllowsStandby reports whether the guest can have a standby. Xen's migration cannot be kept open, and a guest with a
// passed-through device cannot move.
func (g Guest) AllowsStandby() bool { return g.Hypervisor != XenHypervisor && len(g.Devices) == 0 }

// DefaultCPU returns the CPU model of a QEMU guest whose definition names none.
func (s Site) DefaultCPU() string {
	if s.QEMU.Accel == "tcg" {
		return "max"
	}
	return "host"
}

// guestDefaults sets the default of each field of g for which isSet returns false.
func (s Site) guestDefaults(g *Guest, at string, isSet func(field string) bool) {
	text := func(field string, value *string, standard string) {
		if !isSet(at + field) {
			*value = standard
		}
	}
	if !isSet(at + ".vcpus") {
		g.VCPUs = 1
	}
	text(".hypervisor", &g.Hypervisor, QEMUHypervisor)
	machine, cpu, firmware := DefaultMachine, s.DefaultCPU(), FirmwareUEFI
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
	model, bus := g.defaultDevices()
	for i := range g.Ports {
		port := fmt.Sprintf(".ports[%d]", i)
		text(port+".network", &g.Ports[i].Network, StationNetwork)
		text(port+".model", &g.Ports[i].Model, model)
	}
	for i := range g.Streams {
		if !isSet(fmt.Sprintf("%s.streams[%d].rate_per_s", at, i)) {
			g.Streams[i].RatePerS = DefaultRatePerS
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
	c.must(g.BudgetMs > s.Move.MarginMs && g.BudgetMs <= 600_000, at+".budget_ms",
		"%d, want more than move.margin_ms (%d) and at most 600000", g.BudgetMs, s.Move.MarginMs)
	c.boots(at, g)
	c.hypervisor(at, g, s)
	if g.Hypervisor != XenHypervisor {
		c.must(machine.MatchString(g.Machine), at+".machine",
			"%.60q is not a machine type, such as pc-q35-10.0", g.Machine)
		c.must(cpu.MatchString(g.CPU), at+".cpu", "%.60q is not a CPU model, such as host or EPYC,+x2apic", g.CPU)
		c.knownDevices(at+".devices", g, s)
	}
	c.ownCPUs(at+".cpus", g, s)
	c.processors(at, g)
	c.identity(at, g)
	c.chipset(at, g)
	if g.HugePages != "" {
		c.oneOf(at+".huge_pages", g.HugePages, "2M", "1G")
		c.must(g.MemoryMiB%max(1, map[string]int{"2M": 2, "1G": 1024}[g.HugePages]) == 0, at+".memory_mib",
			"%d is not a multiple of the huge page size %s", g.MemoryMiB, g.HugePages)
	}
	c.oneOf(at+".os", g.OS, Linux, Windows)
	c.must(g.RedundancyGroup == "" || name.MatchString(g.RedundancyGroup), at+".redundancy_group",
		"%.60q: %s", g.RedundancyGroup, nameRule)
	c.must(g.MemoryMiB <= maxGuestMemory(s), at+".memory_mib",
		"%d MiB fits no server: the largest has %d MiB for guests", g.MemoryMiB, maxGuestMemory(s))
	if g.Failover != "" {
		c.oneOf(at+".failover", string(g.Failover), string(plan.Auto), string(plan.Fenced), string(plan.Pinned))
	}
	if g.Standby != "" {
		c.oneOf(at+".standby", g.Standby, StandbyAuto, StandbyWarm, StandbyOff)
	}
	c.must(g.Standby != StandbyWarm || g.AllowsStandby(), at+".standby",
		"a guest under Xen or with devices cannot have a standby")
	if g.PreferredHost != "" {
		h, ok := s.Host(g.PreferredHost)
		c.must(ok && mayServe(h), at+".preferred_host", "%.60q is not a server of this site", g.PreferredHost)
		c.must(!ok || h.Hypervisor == g.Hypervisor, at+".preferred_host",
			"%s runs %s, but the guest needs %s", h.Name, h.Hypervisor, g.Hypervisor)
	}
	c.disks(at+".disks", g, seen)
	c.replicas(at, g)
	if g.HeartbeatMs != 0 {
		c.between(at+".heartbeat_ms", g.HeartbeatMs, 10, 60_000)
	}
	c.streams(at+".streams", g.Streams)
	c.between(at+".boot_timeout_s", g.BootTimeoutS, 0, 3600)
	if field := at + ".restart_when_silent_ms"; g.RestartWhenSilentMs != 0 {
		c.between(field, g.RestartWhenSilentMs, 1000, 3_600_000)
		c.must(g.HeartbeatMs > 0 || g.Publishes() && len(g.Devices) == 0, field,
			"nothing would show that the guest is silent: add heartbeat_ms, or streams if it has no devices")
	}
	if g.Watchdog != "" {
		c.oneOf(at+".watchdog", g.Watchdog, "reset", "poweroff")
	}
}

func (c *checker) knownDevices(field string, g Guest, s Site) {
	for i, device := range g.Devices {
		known := slices.ContainsFunc(s.Hosts, func(h Host) bool { return h.Devices[device] != "" })
		c.must(known, fmt.Sprintf("%s[%d]", field, i),
			"%.60q is not a device of any host: add its PCI address to hosts[].devices", device)
	}
}

// ownCPUs checks that every server has enough guest CPUs for a guest with dedicated or realtime CPUs.
func (c *checker) ownCPUs(field string, g Guest, s Site) {
	c.oneOf(field, g.CPUs, CPUsShared, CPUsDedicated, CPUsRealtime)
	// another check rejects realtime CPUs for a Xen guest
	if g.CPUs == CPUsShared || g.CPUs == CPUsRealtime && g.Hypervisor == XenHypervisor {
		return
	}
	for _, h := range s.Hosts {
		c.must(!mayServe(h) || len(h.GuestCPUs) >= g.VCPUs, field,
			"%s, but server %s reserves %d CPUs for guests, and the guest has %d vCPUs: add CPUs to hosts[].guest_cpus",
			g.CPUs, h.Name, len(h.GuestCPUs), g.VCPUs)
	}
}

func (c *checker) oneOf(field, value string, words ...string) {
	c.must(slices.Contains(words, value), field, "%.60q, want %s", value, list(words, "or"))
}

// boots checks that the guest has either a kernel, or firmware and a disk to boot from.
func (c *checker) boots(at string, g Guest) {
	if g.Kernel == "" && !c.has(at+".kernel") {
		c.must(g.Initrd == "" && g.Cmdline == "", at+".kernel", "missing: initrd and cmdline need a kernel")
		c.oneOf(at+".firmware", g.Firmware, FirmwareUEFI, FirmwareUEFISecure, FirmwareBIOS)
		c.must(len(g.Disks) > 0, at, "nothing to boot from: give the guest disks, or a kernel and an initrd")
		return
	}
	c.must(g.Firmware == "", at+".firmware",
		"%.60q, but a guest with a kernel boots without firmware: leave it out", g.Firmware)
	c.path(at+".kernel", g.Kernel, maxPath)
	c.path(at+".initrd", g.Initrd, maxPath)
	c.must(len(g.Cmdline) <= 2048, at+".cmdline", "%d bytes, the kernel accepts at most 2048", len(g.Cmdline))
}

func (c *checker) ports(at string, g Guest, s Site, seen map[string]string) {
	if g.MAC != "" || !c.has(at+".ports") {
		c.mac(at+".mac", g.MAC, seen)
	}
	c.frameLimits(at, g, s)
	c.must(len(g.Ports) <= maxPorts, at+".ports", "%d ports, at most %d", len(g.Ports), maxPorts)
	for i, p := range g.Ports {
		field := fmt.Sprintf("%s.ports[%d]", at, i)
		c.mac(field+".mac", p.MAC, seen)
		c.between(field+".vlan", p.VLAN, 0, 4094)
		c.oneOf(field+".model", p.Model, ModelVirtio, ModelE1000e)
		c.must(!p.Vhost || p.Model != ModelE1000e, field+".vhost",
			"port model %s does not support vhost: want virtio", p.Model)
		if p.Link != "" {
			c.oneOf(field+".link", p.Link, LinkUp, LinkDown)
		}
		for _, h := range s.Hosts {
			c.must(!mayServe(h) || h.BridgeOf(p.Network) != "", field+".network",
				"%.60q is not a network of server %s: add its bridge to hosts[].networks", p.Network, h.Name)
		}
	}
}

// frameLimits checks the fields source_macs and max_frames_per_s. Guests may share a source address, such as the
// address of a virtual router, but no guest may list the address of another guest's port.
func (c *checker) frameLimits(at string, g Guest, s Site) {
	if g.MaxFramesPerS != 0 {
		c.between(at+".max_frames_per_s", g.MaxFramesPerS, 100, 10_000_000)
	}
	c.must(len(g.SourceMACs) <= maxSourceMACs, at+".source_macs", "%d addresses, at most %d", len(g.SourceMACs),
		maxSourceMACs)
	for i, mac := range g.SourceMACs[:min(len(g.SourceMACs), maxSourceMACs)] {
		if mac == AnySourceMAC {
			continue
		}
		field := fmt.Sprintf("%s.source_macs[%d]", at, i)
		c.mac(field, mac, map[string]string{})
		for _, other := range s.Guests {
			taken := slices.ContainsFunc(other.AllPorts(), func(p Port) bool { return sameMAC(p.MAC, mac) })
			c.must(other.Name == g.Name || !taken, field, "%.60q is the address of guest %s", mac, other.Name)
		}
	}
	for _, other := range s.Guests {
		for _, p := range g.AllPorts() {
			listed := slices.ContainsFunc(other.SourceMACs, func(mac string) bool { return sameMAC(p.MAC, mac) })
			c.must(other.Name == g.Name || !listed, at, "guest %s lists the address %.60q in source_macs",
				other.Name, p.MAC)
		}
	}
}

func sameMAC(a, b string) bool {
	x, err := net.ParseMAC(a)
	y, _ := net.ParseMAC(b) // nil differs from every address
	return err == nil && bytes.Equal(x, y)
}

func (c *checker) mac(field, mac string, seen map[string]string) {
	hw, err := net.ParseMAC(mac)
	station := err == nil && len(hw) == 6 && hw[0]&1 == 0 && !bytes.Equal(hw, make([]byte, 6))
	c.must(station, field, "%.60q is not a unicast MAC address, such as 52:54:00:12:34:56", mac)
	c.unique(field, "mac", hw.String(), seen)
}

// QEMUMachines returns the distinct machine types of the site's QEMU guests, or DefaultMachine if there are none.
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
