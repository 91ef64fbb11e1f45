package config

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Size limits of a configuration.
const (
	maxHosts  = 15
	maxGuests = 64
	maxPath   = 255
	maxSocket = 107 // sun_path has 108 bytes, including the terminating NUL
)

var name = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$`)

// These names are passed on command lines, so the patterns exclude anything that could inject an option.
var (
	iface   = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,14}$`)
	machine = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,63}$`)
	cpu     = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9.,+=_-]{0,1000}$`)
)

var pciAddress = regexp.MustCompile(`^[0-9a-f]{4}:[0-9a-f]{2}:[0-1][0-9a-f]\.[0-7]$`)

const nameRule = "want 1 to 32 of a-z, 0-9 and -, with no - at the start or end"

// HostName returns an error if n is not a valid host name.
func HostName(n string) error {
	if n == "ca" {
		return errors.New(`"ca" is reserved, because ca.crt is the certificate of the site's CA: choose another name`)
	}
	return GuestName(n)
}

// GuestName returns an error if n is not a valid guest name.
func GuestName(n string) error {
	if !name.MatchString(n) {
		return fmt.Errorf("%.60q: %s", n, nameRule)
	}
	return nil
}

// InterfaceName returns an error if n is not a valid name for a network interface or a bridge.
func InterfaceName(n string) error {
	if !iface.MatchString(n) {
		return fmt.Errorf("%.60q: want 1 to 15 letters, digits, '.', '_' and '-', starting with a letter or digit", n)
	}
	return nil
}

// SiteName returns an error if n is not a valid site name.
func SiteName(n string) error {
	if n == "" || len(n) > 64 {
		return errors.New("want a name of 1 to 64 bytes")
	}
	if strings.ContainsFunc(n, unprintable) {
		return fmt.Errorf("%+q has an unprintable character", n)
	}
	return nil
}

// local checks the fields that the site file and the host file have in common.
func (c *checker) local(s Local) {
	c.must(c.has("$.version"), "$.version", "missing: write 'version: %d'", Version)
	c.must(!c.has("$.version") || s.Version == Version, "$.version",
		"%d, this release understands %d", s.Version, Version)
	err := SiteName(s.Site)
	c.must(err == nil, "$.site", "%v", err)
	c.path("$.state_dir", s.StateDir, maxPath)
	c.must(len(s.RunDir) <= 40, "$.run_dir",
		"%d bytes long, at most 40: it holds unix sockets, whose paths are limited", len(s.RunDir))
	c.path("$.run_dir", s.RunDir, maxPath)
	c.must(!strings.Contains(s.RunDir, ","), "$.run_dir",
		"%q has a comma, which QEMU would read as an option separator in socket paths", s.RunDir)
	c.path("$.pki_dir", s.PKIDir, maxPath)
	c.diskDirs(s.DiskDirs)
}

func (c *checker) site(s Site) {
	c.local(s.Local())
	c.must(s.Revision >= 0, "$.revision", "%d, want the number that `bumpless config show` printed", s.Revision)
	c.vlans(s)
	c.must(s.PTP.Domain == 0 || s.PTP.Domain == 254, "$.ptp.domain",
		"%d, want 0 (IEC/IEEE 61850-9-3) or 254 (IEEE C37.238)", s.PTP.Domain)
	c.timing(s.Timing)
	c.must(s.QEMU.Binary != "" && len(s.QEMU.Binary) <= maxPath, "$.qemu.binary",
		"want a path or name of 1 to %d bytes", maxPath)
	c.must(slices.Contains([]string{"kvm", "tcg"}, s.QEMU.Accel), "$.qemu.accel",
		"%.60q, want kvm or tcg", s.QEMU.Accel)
	c.must(slices.Contains(policies, s.Move.Policy), "$.move.policy", "%.60q, want one of %v", s.Move.Policy, policies)
	c.between("$.move.margin_ms", s.Move.MarginMs, 1, 10_000)
	c.between("$.move.resume_latency_ms", s.Move.ResumeLatencyMs, 0, 600_000)
	c.between("$.move.timeout_s", s.Move.TimeoutS, 1, 86_400)
	c.link("$.links.lan_a", s.Links.LanA)
	c.link("$.links.lan_b", s.Links.LanB)
	c.automation(s.Automation)
	if without := s.serverWithoutWake(); s.Automation.Consolidate == ModeAct {
		c.must(without == "", "$.automation.consolidate",
			"mode act powers servers off and on: server %s needs a fence or a wake_mac", without)
	}
	c.health(s.Health)
	c.access(s.Access)
	c.must(len(s.Hosts) >= 1 && len(s.Hosts) <= maxHosts, "$.hosts", "%d hosts, want 1 to %d", len(s.Hosts), maxHosts)
	if len(s.Hosts) == 0 {
		return // without hosts, the remaining checks would report misleading errors
	}
	c.must(len(s.Guests) <= maxGuests, "$.guests", "%d guests, at most %d", len(s.Guests), maxGuests)
	seen := map[string]string{}
	for i, h := range s.Hosts {
		c.host(fmt.Sprintf("$.hosts[%d]", i), h, seen)
		c.healthFixture(fmt.Sprintf("$.hosts[%d].health_fixture", i), h, s)
		c.must(h.Watchdog.Kind != WatchdogDevice || s.Timing.WatchdogTimeoutMs%1000 == 0,
			"$.timing.watchdog_timeout_ms",
			"%d, want whole seconds: the watchdog device of host %.60q counts in seconds", s.Timing.WatchdogTimeoutMs,
			h.Name)
	}
	for i, g := range s.Guests {
		c.guest(fmt.Sprintf("$.guests[%d]", i), g, s, seen)
	}
	c.groups(s)
	c.users(s)
	c.drills(s)
	c.backup(s)
	c.management(s)
	c.numbers(s)
}

func (c *checker) vlans(s Site) {
	seen := map[string]string{}
	for _, network := range slices.Sorted(maps.Keys(s.VLANs)) {
		at, id := "$.vlans."+network, s.VLANs[network]
		c.between(at, id, 1, 4094)
		c.unique(at, "VLAN", fmt.Sprint(id), seen)
		known := slices.ContainsFunc(s.Hosts, func(h Host) bool { return h.Networks[network] != "" })
		c.must(known, at, "no host has this network: name its bridge in hosts[].networks")
	}
}

// maxMbit is the highest accepted link speed in Mbit/s. It exceeds the speed of any current server port.
const maxMbit = 1_000_000

func (c *checker) link(at string, l Link) {
	c.between(at+".capacity_mbit_per_s", l.CapacityMbitPerS, 0, maxMbit)
	c.between(at+".reserve_mbit_per_s", l.ReserveMbitPerS, 0, maxMbit)
	c.must(l.CapacityMbitPerS == 0 || l.ReserveMbitPerS < l.CapacityMbitPerS, at+".reserve_mbit_per_s",
		"%d, want less than capacity_mbit_per_s (%d): no bandwidth would be left for moves", l.ReserveMbitPerS,
		l.CapacityMbitPerS)
}

// policies lists the migration policies of package migrate/policy. A test keeps the two lists equal.
var policies = []string{"ar", "bumpless", "delayed", "layered", "memory-pattern", "precopy"}

func (c *checker) between(field string, n, low, high int) {
	c.must(n >= low && n <= high, field, "%d, want %d to %d", n, low, high)
}

// path checks that value is an absolute path of at most limit bytes. A relative path would depend on the
// daemon's working directory.
func (c *checker) path(field, value string, limit int) {
	// The command line also checks a host's paths on Windows, where filepath.IsAbs wants a drive letter.
	c.must((strings.HasPrefix(value, "/") || filepath.IsAbs(value)) && len(value) <= limit, field,
		"%.200q, want an absolute path of at most %d bytes", value, limit)
}

func (c *checker) timing(t Timing) {
	c.between("$.timing.lease_ms", t.LeaseMs, 100, 600_000)
	c.between("$.timing.leader_lease_ms", t.LeaderLeaseMs, 0, 600_000)
	c.between("$.timing.watchdog_timeout_ms", t.WatchdogTimeoutMs, 1000, 600_000)
	c.between("$.timing.reset_time_ms", t.ResetTimeMs, 0, 600_000)
	c.between("$.timing.election_ms", t.ElectionMs, 100, 60_000)
	c.must(t.LeaseMs >= 4*t.ElectionMs, "$.timing.lease_ms",
		"%d must be at least four times election_ms (%d): no lease is granted while a leader is elected, "+
			"and a host whose lease runs out kills its guests", t.LeaseMs, t.ElectionMs)
}

func (c *checker) unique(field, kind, value string, seen map[string]string) {
	if value == "" { // another check reports the missing value
		return
	}
	key := kind + " " + value
	before, twice := seen[key]
	c.must(!twice, field, "%s is used by %s already", key, before)
	seen[key] = field
}

func (c *checker) host(at string, h Host, seen map[string]string) {
	err := HostName(h.Name)
	c.must(err == nil, at+".name", "%v", err)
	c.unique(at+".name", "host", h.Name, seen)
	c.must(h.Role == Server || h.Role == Witness, at+".role", "%.60q, want %s or %s", h.Role, Server, Witness)
	c.address(at+".lan_a", h.LanA, seen)
	if h.LanB != "" {
		c.address(at+".lan_b", h.LanB, seen)
	}
	if h.BusAddress != "" {
		c.address(at+".bus_address", h.BusAddress, seen)
	}
	c.hostManagement(at+".management", h, seen)
	c.contact(at+".contact", h)
	c.oneOf(at+".hypervisor", h.Hypervisor, QEMUHypervisor, XenHypervisor)
	c.between(at+".api_port", h.APIPort, 1, 65535)
	c.must(h.APIPort != RaftPort, at+".api_port", "%d is the port for Raft", h.APIPort)
	c.must(h.APIPort != EnrolPort, at+".api_port", "%d is the port for enrolment", EnrolPort)
	c.watchdog(at+".watchdog", h)
	c.console(at+".console", h.Console)
	c.fence(at+".fence", h, seen)
	if h.WakeMAC != "" {
		c.mac(at+".wake_mac", h.WakeMAC, seen)
	}
	low := 0
	if h.Role == Server {
		low = 16
	}
	c.between(at+".memory_for_guests_mib", h.MemoryForGuestsMiB, low, 16<<20)
	c.must(h.Role != Server || h.BusBridge != "", at+".bus_bridge",
		"missing: a server needs the name of its station bus bridge")
	c.must(h.BusBridge == "" || iface.MatchString(h.BusBridge), at+".bus_bridge",
		"%.60q is not the name of a network interface: want 1 to 15 of letters, digits, ., _ and -", h.BusBridge)
	if h.BusPort != "" {
		c.must(iface.MatchString(h.BusPort), at+".bus_port", "%.60q is not the name of a network interface", h.BusPort)
		c.must(h.BusBridge != "" && h.BusBridge != h.BusPort, at+".bus_port", "the port needs a bus_bridge of another name")
	}
	for _, network := range slices.Sorted(maps.Keys(h.Networks)) {
		c.must(name.MatchString(network), at+".networks", "%.60q: %s", network, nameRule)
		c.must(network != StationNetwork, at+".networks",
			"the network %s is defined by bus_bridge: leave it out", network)
		c.must(iface.MatchString(h.Networks[network]), at+".networks",
			"%s: %.60q is not the name of a network interface", network, h.Networks[network])
	}
	for _, device := range slices.Sorted(maps.Keys(h.Devices)) {
		c.must(name.MatchString(device), at+".devices", "%.60q: %s", device, nameRule)
		c.must(pciAddress.MatchString(h.Devices[device]), at+".devices",
			"%s: %.60q is not a PCI address, such as 0000:07:00.0 (`lspci -D`)", device, h.Devices[device])
	}
	before := map[int]bool{}
	for i, n := range h.GuestCPUs {
		field := fmt.Sprintf("%s.guest_cpus[%d]", at, i)
		c.between(field, n, 0, 1023)
		c.must(!before[n], field, "CPU %d is in the list already", n)
		before[n] = true
	}
}

func (c *checker) watchdog(at string, h Host) {
	kinds := []string{WatchdogDevice, WatchdogPowerStrip}
	if h.Role != Server {
		kinds = append(kinds, "", WatchdogNone)
	}
	// The error message deliberately omits the watchdog kind power-strip, which exists only in the test bed and cannot
	// protect a real server.
	c.must(slices.Contains(kinds, h.Watchdog.Kind), at+".kind",
		"%.60q, want %s: a server without a watchdog could run a guest twice", h.Watchdog.Kind, WatchdogDevice)
	c.path(at+".path", h.Watchdog.Path, maxSocket)
}

var bauds = []int{1200, 2400, 4800, 9600, 19200, 38400, 57600, 115200, 230400, 460800, 921600}

func (c *checker) console(at string, k Console) {
	if k.Device != "" {
		c.path(at+".device", k.Device, maxPath)
	}
	c.must(slices.Contains(bauds, k.Baud), at+".baud", "%d is not a usual rate, want one of %v", k.Baud, bauds)
	c.must(slices.Contains(roles, k.Role), at+".role", "%.60q, want one of %v", k.Role, roles)
}

var roles = []string{"VIEWER", "OPERATOR", "ENGINEER", "INSTALLER", "SECADM", "SECAUD", "RBACMNT"}

func (c *checker) address(field, value string, seen map[string]string) {
	a, err := netip.ParseAddr(value)
	c.must(err == nil, field, "%.60q is not an IP address", value)
	if err != nil {
		return
	}
	a = a.Unmap()
	c.must(isUnicast(a), field, "%s is not the address of one host", a)
	c.must(!a.Is6() || !a.IsLinkLocalUnicast() || a.Zone() != "", field,
		"%s is a link-local address, which needs its interface: "+
			"write %s%%eth1 where that is the interface's name on every host", a, a)
	c.unique(field, "address", a.String(), seen)
}

// isUnicast reports whether a is a unicast address. It rejects 0.0.0.0/8, multicast, 240.0.0.0/4 and the
// broadcast address (RFC 6890).
func isUnicast(a netip.Addr) bool {
	if a.Is4() {
		first := a.As4()[0]
		return first > 0 && first < 224
	}
	return !a.IsUnspecified() && !a.IsMulticast()
}

// mayServe reports whether host h is a server or has an invalid role. A host with an invalid role is checked as a
// server, so that the user sees one error about the role and no follow-on errors.
func mayServe(h Host) bool { return h.Role != Witness }

// maxGuestMemory returns the highest memory_for_guests_mib of all servers.
func maxGuestMemory(s Site) int {
	most := 0
	for _, h := range s.Hosts {
		if mayServe(h) {
			most = max(most, h.MemoryForGuestsMiB)
		}
	}
	return most
}

// groups checks that no redundancy group has more guests than there are servers, because the guests of a group must run
// on different servers.
func (c *checker) groups(s Site) {
	servers := 0
	for _, h := range s.Hosts {
		if mayServe(h) {
			servers++
		}
	}
	members := map[string]int{}
	for i, g := range s.Guests {
		if g.RedundancyGroup == "" {
			continue
		}
		members[g.RedundancyGroup]++
		c.must(members[g.RedundancyGroup] <= servers, fmt.Sprintf("$.guests[%d].redundancy_group", i),
			"group %q has more guests than there are servers (%d): each partner needs its own server",
			g.RedundancyGroup, servers)
	}
}
