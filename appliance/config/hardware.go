package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // an appliance has no time zone files
)

// Topology arranges a guest's vCPUs. The product of its fields must equal vcpus; a field that is left out counts as 1.
type Topology struct {
	// Sockets is the number of CPU sockets, at most 256.
	Sockets int `yaml:"sockets"`
	// Dies is the number of dies in each socket, at most 256.
	Dies int `yaml:"dies"`
	// Cores is the number of cores in each die, at most 256.
	Cores int `yaml:"cores"`
	// Threads is the number of threads in each core, at most 256.
	Threads int `yaml:"threads"`
}

// VCPUs returns the number of vCPUs that t arranges.
func (t Topology) VCPUs() int {
	return max(1, t.Sockets) * max(1, t.Dies) * max(1, t.Cores) * max(1, t.Threads)
}

// Values of Guest.Clock, Guest.Disable and Port.Link.
const (
	ClockUTC   = "utc"
	ClockLocal = "localtime"

	HPET   = "hpet"
	S3     = "s3"
	S4     = "s4"
	VMPort = "vmport"

	LinkUp   = "up"
	LinkDown = "down"
)

var (
	uuid        = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	clockOffset = regexp.MustCompile(`^utc([+-][0-9]{1,5})s$`)
	zoneName    = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9/_+-]{0,63}$`)
	guestPCI    = regexp.MustCompile(`^0000:([0-9a-f]{2}):([01][0-9a-f])\.0$`)
	diskSerial  = regexp.MustCompile(`^[A-Za-z0-9_.+ -]*$`)
	diskWWN     = regexp.MustCompile(`^[0-9a-f]{16}$`)
	biosRelease = regexp.MustCompile(`^(1?[0-9]{1,2}|2[0-4][0-9]|25[0-5])\.(1?[0-9]{1,2}|2[0-4][0-9]|25[0-5])$`)
)

// ClockZone returns the time zone that a value of Guest.Clock stands for. It returns UTC for "".
func ClockZone(clock string) (*time.Location, error) {
	switch m := clockOffset.FindStringSubmatch(clock); {
	case clock == "" || clock == ClockUTC:
		return time.UTC, nil
	case clock == ClockLocal:
		return time.Local, nil
	case m != nil:
		if seconds, err := strconv.Atoi(m[1]); err == nil && max(seconds, -seconds) < 24*3600 {
			return time.FixedZone(clock, seconds), nil
		}
	case zoneName.MatchString(clock):
		if zone, err := time.LoadLocation(clock); err == nil {
			return zone, nil
		}
	}
	return nil, fmt.Errorf("%.60q, want utc, localtime, a time zone such as Europe/Paris, "+
		"or an offset below 24 hours such as utc+3600s", clock)
}

// SMBIOSFields lists the fields of each SMBIOS table that a guest's definition can set (DMTF DSP0134, types 0 to 3).
// The index is the table's type.
var SMBIOSFields = []struct {
	Table  string
	Fields []string
}{
	{"bios", []string{"vendor", "version", "date", "release"}},
	{"system", []string{"manufacturer", "product", "version", "serial", "sku", "family"}},
	{"baseboard", []string{"manufacturer", "product", "version", "serial", "asset", "location"}},
	{"chassis", []string{"manufacturer", "version", "serial", "asset", "sku"}},
}

// IsSMBIOSKey reports whether key, such as system_serial, is a valid key of Guest.SMBIOS.
func IsSMBIOSKey(key string) bool {
	table, field, _ := strings.Cut(key, "_")
	for _, t := range SMBIOSFields {
		if t.Table == table {
			return slices.Contains(t.Fields, field)
		}
	}
	return false
}

// ParsePCIAddress returns the bus and the slot of a device's address in a guest with the given machine type. It
// returns an error if no device can have that address.
func ParsePCIAddress(machine, address string) (bus, slot int, err error) {
	m := guestPCI.FindStringSubmatch(address)
	if m == nil {
		return 0, 0, fmt.Errorf("%.60q, want function 0 of a slot, such as 0000:01:00.0", address)
	}
	_, _ = fmt.Sscanf(m[1]+" "+m[2], "%x %x", &bus, &slot) // the pattern has checked the digits
	q35 := strings.Contains(machine, "q35")
	switch {
	case bus == 0 && (slot == 0 || q35 && slot == 0x1f || !q35 && slot == 1):
		return 0, 0, fmt.Errorf("%s belongs to the chipset", address)
	case bus != 0 && (!q35 || slot != 0 || bus > maxBus):
		return 0, 0, fmt.Errorf("%s: want a slot of bus 00, or on a q35 machine slot 00 of a bus up to %x",
			address, maxBus)
	}
	return bus, slot, nil
}

// maxBus is the highest PCI bus number that a guest definition may use.
const maxBus = 0x7f

// Bounds of a guest's SMBIOS strings.
const maxSMBIOSBytes, maxOEMStrings = 255, 16

// identity checks the fields by which software in the guest recognises its machine.
func (c *checker) identity(at string, g Guest) {
	c.must(g.UUID == "" || uuid.MatchString(g.UUID), at+".uuid",
		"%.60q is not a UUID in lower case, such as 6c1b5f0e-3b0f-4a38-9f6a-0c2f4b1a2d3e", g.UUID)
	text := func(field, value string) {
		c.must(value != "" && len(value) <= maxSMBIOSBytes, field, "%d bytes, want 1 to %d", len(value), maxSMBIOSBytes)
	}
	for _, key := range slices.Sorted(maps.Keys(g.SMBIOS)) {
		field := at + ".smbios." + key
		c.must(IsSMBIOSKey(key), field, "not an SMBIOS field, such as system_serial")
		text(field, g.SMBIOS[key])
		c.must(key != "bios_release" || biosRelease.MatchString(g.SMBIOS[key]), field,
			"%.60q, want two numbers up to 255, such as 1.2", g.SMBIOS[key])
	}
	c.must(len(g.OEMStrings) <= maxOEMStrings, at+".oem_strings", "%d strings, at most %d", len(g.OEMStrings),
		maxOEMStrings)
	for i, s := range g.OEMStrings {
		text(fmt.Sprintf("%s.oem_strings[%d]", at, i), s)
	}
	for i, d := range g.Disks {
		field, longest := fmt.Sprintf("%s.disks[%d]", at, i), 20
		if d.Bus == BusSCSI {
			longest = 36
		}
		c.must(diskSerial.MatchString(d.Serial) && len(d.Serial) <= longest, field+".serial",
			"%.60q, want at most %d letters, digits, spaces and _.+-", d.Serial, longest)
		c.must(d.WWN == "" || diskWWN.MatchString(d.WWN), field+".wwn",
			"%.60q, want 16 hexadecimal digits in lower case", d.WWN)
		c.must(d.WWN == "" || d.Bus != BusVirtio, field+".wwn", "a virtio disk has no WWN: want bus sata or scsi")
	}
}

// processors checks the arrangement and the scheduling of the guest's vCPUs.
func (c *checker) processors(at string, g Guest) {
	t := g.Topology
	c.between(at+".topology.sockets", t.Sockets, 0, 256)
	c.between(at+".topology.dies", t.Dies, 0, 256)
	c.between(at+".topology.cores", t.Cores, 0, 256)
	c.between(at+".topology.threads", t.Threads, 0, 256)
	c.must(t == Topology{} || t.VCPUs() == g.VCPUs, at+".topology", "%d vCPUs, but vcpus is %d", t.VCPUs(), g.VCPUs)
	if len(g.PreferredCPUs) > 0 {
		field := at + ".preferred_cpus"
		c.must(g.CPUs != CPUsShared, field, "needs cpus: dedicated or realtime")
		distinct := slices.Compact(slices.Sorted(slices.Values(g.PreferredCPUs)))
		c.must(len(distinct) == g.VCPUs && len(g.PreferredCPUs) == g.VCPUs && distinct[0] >= 0, field,
			"want %d different CPU numbers, one for each vCPU", g.VCPUs)
	}
	c.between(at+".realtime_priority", g.RealtimePriority, 0, 99)
	c.must(g.RealtimePriority == 0 || g.CPUs == CPUsRealtime, at+".realtime_priority", "needs cpus: realtime")
}

// chipset checks the guest's clock, its disabled functions and its PCI addresses.
func (c *checker) chipset(at string, g Guest) {
	_, err := ClockZone(g.Clock)
	c.must(err == nil, at+".clock", "%v", err)
	for i, function := range g.Disable {
		c.oneOf(fmt.Sprintf("%s.disable[%d]", at, i), function, HPET, S3, S4, VMPort)
	}
	if g.Hypervisor == XenHypervisor { // another check rejects PCI addresses for a Xen guest
		return
	}
	seen := map[string]string{}
	address := func(field, value string) {
		if value != "" {
			_, _, err := ParsePCIAddress(g.Machine, value)
			c.must(err == nil, field, "%v", err)
			c.unique(field, "PCI address", value, seen)
		}
	}
	for i, p := range g.Ports {
		address(fmt.Sprintf("%s.ports[%d].pci_address", at, i), p.PCIAddress)
	}
	for i, d := range g.Disks {
		field := fmt.Sprintf("%s.disks[%d].pci_address", at, i)
		address(field, d.PCIAddress)
		c.must(d.PCIAddress == "" || d.Bus == BusVirtio, field, "only a virtio disk is a PCI device: leave it out")
	}
	for _, device := range slices.Sorted(maps.Keys(g.DeviceAddresses)) {
		field := at + ".device_addresses." + device
		address(field, g.DeviceAddresses[device])
		c.must(slices.Contains(g.Devices, device), field, "want one of the guest's devices")
	}
}
