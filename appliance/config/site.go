// Package config defines a site's configuration and its file formats.
//
// The configuration (Site) is replicated state: the Raft log stores it in canonical YAML. Users read and
// write it as one site file. Each host has a small host file (Local) with what it needs to reach the
// cluster, and keeps the last applied configuration on disk (Saved). Live publishes the configuration
// inside a daemon.
//
// Files are decoded strictly. A field that is unknown, has the wrong type or is out of range is an error with its
// line and column, so a daemon never starts with a partly understood file. YAML anchors, aliases and tags are not
// supported. A file has at most 256 KiB and lines of at most 4096 bytes; larger input is rejected before parsing.
package config

import (
	"fmt"
	"slices"
	"time"

	"bumpless/watchdog/health"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// Version is the version of the file formats that this release reads and writes.
const Version = 1

// Site is the complete configuration of a substation's cluster. All paths in it are absolute and have at most
// 255 bytes, unless a field states otherwise.
type Site struct {
	// Revision is the revision of the cluster's configuration that this file is based on. `bumpless config show`
	// prints it, and `config apply` refuses to overwrite a newer revision. Default 0: the file replaces any revision.
	Revision int `yaml:"revision"`
	// Version is the version of the file format and must be 1. It prevents another release from misreading the
	// file. Required.
	Version int `yaml:"version"`
	// Site is the name of the substation, 1 to 64 bytes. It cannot change after installation. Required.
	Site string `yaml:"site"`
	// StateDir is the directory for data that must survive a reboot, such as the Raft log. It cannot change after
	// installation. Default /var/lib/bumpless.
	StateDir string `yaml:"state_dir"`
	// RunDir is the directory for data that must not survive a reboot, such as sockets and the markers of moves.
	// It must be on a tmpfs. The path has no comma and at most 40 bytes, because socket paths are limited to 108.
	// It cannot change after installation. Default /run/bumpless.
	RunDir string `yaml:"run_dir"`
	// PKIDir is the directory with ca.crt and the host's NAME.crt and NAME.key; the daemon renews them. It cannot
	// change after installation. Default /etc/bumpless/pki.
	PKIDir string `yaml:"pki_dir"`
	// DiskDirs lists at most 16 directories below which a server may write guests' disks, beside state_dir/disks. For
	// block devices, list a device or a directory in /dev. A new host copies the list to its host file, and only
	// that copy counts, so that no request can extend it. Default /guests, /srv/guests and
	// /var/lib/libvirt/images.
	DiskDirs []string `yaml:"disk_dirs"`

	// VLANs maps network names to VLAN IDs on the station bus, 1 to 4094. Appliances create the bridge that
	// hosts[].networks names for each such network. On manually installed hosts, the bridges must already exist.
	// Default none.
	VLANs map[string]int `yaml:"vlans"`
	// PTP configures the clock synchronization of the appliances.
	PTP PTP `yaml:"ptp"`

	// Timing sets the lease, watchdog and election times, which determine the failover delay.
	Timing Timing `yaml:"timing"`
	// QEMU selects the QEMU program that runs the guests.
	QEMU QEMU `yaml:"qemu"`
	// Move configures live migration.
	Move Move `yaml:"move"`
	// Links limits the bandwidth that moves may use on each LAN.
	Links Links `yaml:"links"`
	// Automation sets when the leader moves guests without an operator.
	Automation Automation `yaml:"automation"`
	// Health configures the monitoring of the hosts' hardware.
	Health Health `yaml:"health"`
	// Hosts lists the servers and witnesses. A site has at most 15 hosts, and needs 3 hosts for a failover. An even
	// number of hosts tolerates no more failures than one host fewer. Required.
	Hosts []Host `yaml:"hosts"`
	// Guests lists the virtual machines, at most 64. Default none.
	Guests []Guest `yaml:"guests"`
	// Users lists the accounts for the serial consoles and the web page, at most 64. Default none: consoles need no
	// login, and grant the role in hosts[].console.role.
	Users []User `yaml:"users"`
	// Access sets the notice before a login, and the idle timeout of sessions.
	Access Access `yaml:"access"`
	// Drills lists the drills that the site runs on a schedule, at most 128. Default none.
	Drills []Drill `yaml:"drills"`
	// DrillApprovalS is how long a drill that one user requests waits for a second user's approval, in seconds,
	// 0 to 86400. Scheduled drills count as approved by the author of the configuration. Default 0: drills need no
	// approval.
	DrillApprovalS int `yaml:"drill_approval_s"`
	// Management configures the web page, and the channels to control centres.
	Management Management `yaml:"management"`
	// Backup configures the encryption, the target and the schedule of backups.
	Backup Backup `yaml:"backup"`
	// Numbers holds the stable numbers of the hosts, guests and streams. The cluster maintains it.
	Numbers Numbers `yaml:"numbers"`
}

// Timing holds the times that guarantee that a guest never runs twice. They can be changed while the site runs.
// The failover delay, after which the guests of an unreachable host start elsewhere, is
//
//	lease + leader lease + watchdog timeout + reset time + drift
//
// The daemon computes, checks and prints it at startup.
type Timing struct {
	// LeaseMs is how long a host may run guests after it requests a lease, in milliseconds, 100 to 600000. A shorter
	// lease gives a faster failover; a longer lease tolerates a longer time without a leader. It must be at least
	// four times election_ms, because no lease is granted during an election and a
	// host whose lease expires kills its guests. Default 3000.
	LeaseMs int `yaml:"lease_ms"`
	// LeaderLeaseMs is the allowance for a leader that has lost its quorum but has not noticed yet, in milliseconds,
	// 0 to 600000. It adds to the failover delay. Default 1000.
	LeaderLeaseMs int `yaml:"leader_lease_ms"`
	// WatchdogTimeoutMs is the time from the last pet until the watchdog resets the host, in milliseconds, 1000 to
	// 600000. With watchdog kind device it must be a multiple of 1000,
	// because hardware watchdogs count in seconds. A daemon that hangs for this long is restarted. Default 4000.
	WatchdogTimeoutMs int `yaml:"watchdog_timeout_ms"`
	// ResetTimeMs is the time from the watchdog's expiry until the CPUs have stopped, in milliseconds, 0 to 600000.
	// Measure it on your hardware. Default 2000.
	ResetTimeMs int `yaml:"reset_time_ms"`
	// ElectionMs is how long hosts wait for a heartbeat from the leader before they elect a new one, in
	// milliseconds, 100 to 60000. It must be at most a quarter of lease_ms. Other timeouts between hosts scale with
	// it, so raise it for slow hosts. Default 500.
	ElectionMs int `yaml:"election_ms"`
}

// QEMU selects the QEMU program that runs the guests, and its accelerator.
type QEMU struct {
	// Binary is the path of the QEMU program, or a name to find in PATH. It must be version 10 or later.
	// Default qemu-system-x86_64.
	Binary string `yaml:"binary"`
	// Accel is kvm (hardware virtualization) or tcg (emulation, for trials). Default kvm.
	Accel string `yaml:"accel"`
}

// Move configures the live migration of guests.
type Move struct {
	// Policy is the migration policy, one of ar, bumpless, delayed, layered, memory-pattern and precopy. See
	// `bumpless help policies`. Default bumpless.
	Policy string `yaml:"policy"`
	// MarginMs is the part of every budget that is reserved for resuming the guest after a rollback, in
	// milliseconds, 1 to 10000. It must be less than every guest's budget_ms. Default 30; the longest measured
	// resume took 18 ms.
	MarginMs int `yaml:"margin_ms"`
	// ResumeLatencyMs is the part of every budget that is reserved for the time from the guest's resume on the
	// destination to its first frame, in milliseconds, 0 to 600000. Each move measures this time. After five moves,
	// the measurements replace this value for that guest and host. Use 100 under emulation. Default 0 (unknown).
	ResumeLatencyMs int `yaml:"resume_latency_ms"`
	// TimeoutS is the time limit for the move of a guest with up to 4 GiB of memory, in seconds, 1 to 86400. A larger
	// guest gets proportionally more. It does not include the time to copy local disks. Default 600.
	TimeoutS int `yaml:"timeout_s"`
}

// timeoutMiB is the guest memory that Move.TimeoutS is meant for.
const timeoutMiB = 4096

// TimeoutSFor returns the time limit for the move of a guest with the given memory, in seconds.
func (m Move) TimeoutSFor(memoryMiB int) int {
	return int(int64(m.TimeoutS) * int64(max(memoryMiB, timeoutMiB)) / timeoutMiB)
}

// Links describes the LANs between the hosts, which moves share with other traffic.
type Links struct {
	// LanA sets the bandwidth limits of LAN A.
	LanA Link `yaml:"lan_a"`
	// LanB sets the bandwidth limits of LAN B.
	LanB Link `yaml:"lan_b"`
}

// Link sets the bandwidth limits of one LAN. A move uses at most the capacity minus the reserve. If the other
// traffic measured on the host's interface exceeds the reserve, that traffic is subtracted instead. The limit
// applies throughout the move.
type Link struct {
	// CapacityMbitPerS is the speed of the slowest port or trunk between two servers, in Mbit/s, 0 to 1000000.
	// Default 0: use the speed that the source's interface reports. If the interface reports no speed, or the path
	// is slower than the interface, the reserve is then not guaranteed.
	CapacityMbitPerS int `yaml:"capacity_mbit_per_s"`
	// ReserveMbitPerS is the bandwidth that moves always leave free, in Mbit/s. It must be less than
	// capacity_mbit_per_s. Traffic that other devices send to the destination is not measured, so include it here.
	// Default 10, which is two SV streams of 80 samples per cycle, or 1% of a gigabit link.
	ReserveMbitPerS int `yaml:"reserve_mbit_per_s"`
}

// PTP configures how appliances synchronize their clocks (IEC/IEEE 61850-9-3).
type PTP struct {
	// Client synchronizes the host's clock with the PTP grandmaster on the station bus. Default false: the clock
	// is not synchronized.
	Client bool `yaml:"client"`
	// Domain is the PTP domain, 0 for IEC/IEEE 61850-9-3 or 254 for IEEE C37.238. Default 0.
	Domain int `yaml:"domain"`
}

// InOrder returns LAN A and LAN B, with the same indexes as in Host.Addresses.
func (l Links) InOrder() []Link { return []Link{l.LanA, l.LanB} }

// Host is one physical machine of the site, a server or a witness.
type Host struct {
	// Name is the host's name, as in its certificate. It has 1 to 32 of a-z, 0-9 and -, with no - at the start or
	// end. Required.
	Name string `yaml:"name"`
	// Role is server (runs guests and votes) or witness (only votes). Required.
	Role string `yaml:"role"`
	// LanA is the host's IP address in LAN A. Required.
	LanA string `yaml:"lan_a"`
	// LanB is the host's IP address in LAN B. Default none: the host uses only LAN A.
	LanB string `yaml:"lan_b"`
	// BusAddress is the host's IP address on the station bus, in a separate subnet. Raft and lease traffic use it
	// when both LANs fail. Moves never use it. Default none.
	BusAddress string `yaml:"bus_address"`
	// Management connects the host to the management network. Default none.
	Management HostManagement `yaml:"management"`
	// APIPort is the port of the API on all the host's addresses, 1 to 65535. It must differ from 7001 and 7003.
	// Default 7002.
	APIPort int `yaml:"api_port"`
	// Hypervisor is qemu or xen. With xen, Bumpless runs in dom0. Default qemu.
	Hypervisor string `yaml:"hypervisor"`
	// MemoryForGuestsMiB limits the total memory of the guests on this server, in MiB, at least 16. Leave the rest
	// of the memory for the host and for moves. Required for a server.
	MemoryForGuestsMiB int `yaml:"memory_for_guests_mib"`
	// GuestCPUs lists the CPUs that are reserved for vCPUs, by distinct numbers from 0 to 1023. The daemon, the
	// migrators and QEMU's other threads run on the remaining CPUs, so a move takes no CPU time from a
	// guest. Set it if guests have protection deadlines, and leave one or two CPUs for the host. Default none:
	// vCPUs run on all CPUs.
	GuestCPUs []int `yaml:"guest_cpus"`
	// BusBridge is the name of the Linux bridge that connects guests to the station bus. Required for a server.
	BusBridge string `yaml:"bus_bridge"`
	// BusPort is the network port on the station bus. If it is set, the daemon creates bus_bridge with this port. The
	// port must have no address. Default none: the operating system or the appliance creates the bridge.
	BusPort string `yaml:"bus_port"`
	// Networks maps the names of additional networks to the Linux bridges that connect guests to them. Use the same
	// network names on every server. The name station is reserved for bus_bridge. Default none.
	Networks map[string]string `yaml:"networks"`
	// Devices maps names to the PCI addresses of devices that can be passed through to guests, such as
	// 0000:07:00.0. Use the same names on every server. Default none.
	Devices map[string]string `yaml:"devices"`

	// Watchdog selects the watchdog that resets this host if it hangs. Required for a server.
	Watchdog Watchdog `yaml:"watchdog"`
	// Console configures the host's serial console. Default none.
	Console Console `yaml:"console"`
	// Contact configures the host's alarm contact. Default none.
	Contact Contact `yaml:"contact"`
	// Fence is the device that controls this server's power. Not allowed for a witness. Default none.
	Fence Fence `yaml:"fence"`
	// WakeMAC is the MAC address of the host's Wake-on-LAN port in LAN A or LAN B. It lets automation.consolidate
	// power off a server that has no fence device. Default none.
	WakeMAC string `yaml:"wake_mac"`
	// HealthFixture is a directory whose files replace /sys, /proc and /dev for health monitoring, to simulate
	// hardware faults. Allowed only in the test bed, whose servers have watchdog kind power-strip. Default none.
	HealthFixture string `yaml:"health_fixture"`
}

// Watchdog selects the watchdog that resets a host if it hangs.
type Watchdog struct {
	// Kind is device, power-strip or none. A device is a Linux watchdog whose driver stays armed when the device is
	// closed (magic close or nowayout). A power-strip is a unix socket of the test bed. Only a witness may have
	// none. Required for a server, because a hung server without a watchdog could cause a guest to run twice.
	Kind string `yaml:"kind"`
	// Path is the absolute path of the device or socket, at most 107 bytes. Default /dev/watchdog.
	Path string `yaml:"path"`
}

// Console configures the serial console, which gives access to a host when the network is down.
type Console struct {
	// Device is the path of the serial port, such as /dev/ttyS0. Default none: the host has no console.
	Device string `yaml:"device"`
	// Baud is the speed of the port in bit/s, a standard rate from 1200 to 921600. Default 115200.
	Baud int `yaml:"baud"`
	// Role is the IEC 62351-8 role of anyone at the port: VIEWER, OPERATOR, ENGINEER, INSTALLER, SECADM, SECAUD or
	// RBACMNT. If the site has users, they log in and get their own roles instead. Default OPERATOR, because
	// anyone with access to the port can also cut the power.
	Role string `yaml:"role"`
}

// Roles of hosts.
const (
	Server  = "server"
	Witness = "witness"
)

// Hypervisors of hosts and guests.
const (
	QEMUHypervisor = "qemu"
	XenHypervisor  = "xen"
)

// Kinds of watchdogs.
const (
	WatchdogDevice     = "device"
	WatchdogPowerStrip = "power-strip"
	WatchdogNone       = "none"
)

// Host returns the named host, and whether it exists.
func (s Site) Host(name string) (Host, bool) {
	for _, h := range s.Hosts {
		if h.Name == name {
			return h, true
		}
	}
	return Host{}, false
}

// Addresses returns the host's address in LAN A and, if it has one, in LAN B.
func (h Host) Addresses() []string {
	if h.LanB == "" {
		return []string{h.LanA}
	}
	return []string{h.LanA, h.LanB}
}

// ControlAddresses returns the host's addresses for Raft and lease traffic: its LAN addresses and its bus address.
func (h Host) ControlAddresses() []string {
	if h.BusAddress == "" {
		return h.Addresses()
	}
	return append(h.Addresses(), h.BusAddress)
}

// Blank returns a site with one host, in which each field has its default. The required fields are empty.
func Blank() Site {
	s := Site{Version: Version, Hosts: make([]Host, 1)}
	s.defaults(func(string) bool { return false })
	return s
}

// ManagementAPIAddress returns the management address, at which the API serves users too. It returns "" if the host has
// none, or if it is one of the ControlAddresses.
func (h Host) ManagementAPIAddress() string {
	if slices.Contains(h.ControlAddresses(), h.Management.Address) {
		return ""
	}
	return h.Management.Address
}

// defaults sets the default of each field for which isSet returns false. A field that is explicitly 0 or "" keeps
// that value, so that validation sees it.
func (s *Site) defaults(isSet func(field string) bool) {
	text := func(at string, field *string, standard string) {
		if !isSet(at) {
			*field = standard
		}
	}
	number := func(at string, field *int, standard int) {
		if !isSet(at) {
			*field = standard
		}
	}
	text("$.state_dir", &s.StateDir, "/var/lib/bumpless")
	text("$.run_dir", &s.RunDir, "/run/bumpless")
	text("$.pki_dir", &s.PKIDir, "/etc/bumpless/pki")
	number("$.timing.lease_ms", &s.Timing.LeaseMs, 3000)
	number("$.timing.leader_lease_ms", &s.Timing.LeaderLeaseMs, 1000)
	number("$.timing.watchdog_timeout_ms", &s.Timing.WatchdogTimeoutMs, 4000)
	number("$.timing.reset_time_ms", &s.Timing.ResetTimeMs, 2000)
	number("$.timing.election_ms", &s.Timing.ElectionMs, 500)
	text("$.qemu.binary", &s.QEMU.Binary, "qemu-system-x86_64")
	text("$.qemu.accel", &s.QEMU.Accel, "kvm")
	text("$.move.policy", &s.Move.Policy, "bumpless")
	number("$.move.margin_ms", &s.Move.MarginMs, 30)
	number("$.move.resume_latency_ms", &s.Move.ResumeLatencyMs, 0)
	number("$.move.timeout_s", &s.Move.TimeoutS, 600)
	number("$.links.lan_a.reserve_mbit_per_s", &s.Links.LanA.ReserveMbitPerS, 10)
	number("$.links.lan_b.reserve_mbit_per_s", &s.Links.LanB.ReserveMbitPerS, 10)
	for situation, field := range s.Automation.modes() {
		text("$.automation."+situation, field, defaultModes[situation])
	}
	text("$.automation.share_host", &s.Automation.ShareHost, ShareMaintenance)
	number("$.automation.restore_after_s", &s.Automation.RestoreAfterS, 600)
	number("$.automation.sustained_load_s", &s.Automation.SustainedLoadS, 300)
	number("$.access.idle_timeout_s", &s.Access.IdleTimeoutS, 900)
	number("$.backup.verify_days", &s.Backup.VerifyDays, 7)
	number("$.backup.keep", &s.Backup.Keep, 30)
	number("$.backup.rate_mbit_per_s", &s.Backup.RateMbitPerS, 200)
	for i := range s.Health.Thresholds {
		t, at := &s.Health.Thresholds[i], fmt.Sprintf("$.health.thresholds[%d]", i)
		number(at+".degraded", &t.Degraded, health.Keep)
		number(at+".failing", &t.Failing, health.Keep)
	}
	for i := range s.Hosts {
		h, at := &s.Hosts[i], fmt.Sprintf("$.hosts[%d]", i)
		text(at+".hypervisor", &h.Hypervisor, QEMUHypervisor)
		number(at+".api_port", &h.APIPort, 7002)
		text(at+".watchdog.path", &h.Watchdog.Path, "/dev/watchdog")
		number(at+".console.baud", &h.Console.Baud, 115200)
		text(at+".console.role", &h.Console.Role, "OPERATOR")
	}
	for i := range s.Drills {
		number(fmt.Sprintf("$.drills[%d].interval_days", i), &s.Drills[i].IntervalDays, 30)
	}
	for i := range s.Guests {
		s.guestDefaults(&s.Guests[i], fmt.Sprintf("$.guests[%d]", i), isSet)
	}
}

// Agent returns t in the form of package agent.
func (t Timing) Agent() agent.Timing { return agent.DefaultTiming().With(t.Replicated()) }

// ClockDriftPPM is the largest difference between the clock rates of two hosts, in parts per million. It is five times
// the drift of a poor quartz oscillator.
const ClockDriftPPM = 500

// Replicated returns t in the form of the Raft log, with the derived values.
func (t Timing) Replicated() replicated.Timing {
	return replicated.Timing{
		LeaseMs: t.LeaseMs, LeaderLeaseMs: t.LeaderLeaseMs, ClockDriftPPM: ClockDriftPPM, ElectionMs: t.ElectionMs,
		WatchdogTimeoutMs: t.WatchdogTimeoutMs, ResetTimeMs: t.ResetTimeMs, PetIntervalMs: t.PetIntervalMs(),
	}
}

// PetIntervalMs returns the longest time between two pets of the watchdog, and between two lease requests. It is
// 500 ms, or up to 2 s on slow hosts. It is shorter if a late pet would reset the host, or two lost requests would end
// a lease.
func (t Timing) PetIntervalMs() int {
	return min(max(500, t.ElectionMs/2), 2000, t.LeaseMs/4, t.WatchdogTimeoutMs/2)
}

// PeerTimeout returns the timeout for a call to another host that normally completes within usual. The result is at
// least twice ElectionMs, which indicates how slow the site's hosts can be.
func (t Timing) PeerTimeout(usual time.Duration) time.Duration {
	return max(usual, 2*Ms(t.ElectionMs))
}

// Ms converts n milliseconds to a time.Duration.
func Ms(n int) time.Duration { return time.Duration(n) * time.Millisecond }

// ReportLife returns how long another host's report stays valid. The time is long enough for two pings between the
// hosts, even if each is delayed by a failed LAN.
func (t Timing) ReportLife() time.Duration { return Ms(2*t.LeaseMs/3 + 3*t.PetIntervalMs()) }
