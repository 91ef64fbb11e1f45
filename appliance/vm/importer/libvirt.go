package importer

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"bumpless/appliance/config"
	"bumpless/appliance/vm/firmware"
)

// FromLibvirt imports the XML of one libvirt domain, as printed by `virsh dumpxml` (libvirt.org/formatdomain.html).
func FromLibvirt(text []byte, o Options) (Imported, error) {
	d, err := parseXML(text)
	if err != nil {
		return Imported{}, fmt.Errorf("read libvirt's XML: %w", err)
	}
	if d.name != "domain" {
		return Imported{}, fmt.Errorf("read libvirt's XML: the file begins with <%.40s>, want <domain>", d.name)
	}
	switch kind := d.get("@type"); kind {
	case "", "kvm", "qemu":
	case "xen":
		return Imported{}, errXen
	default:
		return Imported{}, fmt.Errorf("domain: type %.40q: only KVM and QEMU guests can be imported", kind)
	}
	i := &importer{Options: o}
	i.name(d.get("name"))
	i.Guest.BudgetMs = o.BudgetMs
	if windowsID.Match(text) {
		i.Guest.OS = config.Windows
	}
	i.identity(d)
	i.machine(d.find("os"))
	i.memory(d)
	i.vcpus(d)
	i.processor(d.find("cpu"))
	i.features(d.find("features").take())
	i.clock(d.find("clock").take())
	i.power(d)
	i.devices(d)
	i.portNames()
	i.account(d)
	return i.end()
}

// windowsID matches the libosinfo ID of Windows, which virt-install writes into <metadata>.
var windowsID = regexp.MustCompile(`https?://microsoft\.com/win`)

// rejectNode fails the import because of the XML node, and marks the node and its descendants as handled.
func (i *importer) rejectNode(n *node, format string, args ...any) {
	i.apply(forbid("", fmt.Sprintf(format, args...)), n.element(), n.line)
	n.takeAll()
}

// noteNode adds a note for the operator about the XML node, and marks the node and its descendants as handled.
func (i *importer) noteNode(n *node, format string, args ...any) {
	i.apply(report("", fmt.Sprintf(format, args...)), n.element(), n.line)
	n.takeAll()
}

// integer returns the non-negative number at a path below n, or 0 if there is none. It accepts hexadecimal with 0x.
func (i *importer) integer(n *node, path string) int {
	if n.find(path) == nil {
		return 0
	}
	digits, base := n.get(path), 10
	if hex, is := strings.CutPrefix(digits, "0x"); is {
		digits, base = hex, 16
	}
	value, err := strconv.ParseUint(digits, base, 48)
	if err != nil {
		i.rejectNode(n.find(path), "%.60q: want a whole number", n.peek(path))
		return 0
	}
	return int(value)
}

// state reports whether the XML value at a path below n is "on" or "yes". The result set is false unless the value is
// "on", "off", "yes" or "no".
func state(n *node, path string) (on, set bool) {
	on = n.is(path, "on", "yes")
	return on, on || n.is(path, "off", "no")
}

// isOff reports whether the XML value at a path below n is "off" or "no". It marks the value as imported, also if it is
// "on" or "yes".
func isOff(n *node, path string) bool {
	on, set := state(n, path)
	return set && !on
}

// identity imports the UUID and the SMBIOS strings.
func (i *importer) identity(d *node) {
	i.uuid(d.get("uuid"))
	i.uuid(d.get("hwuuid")) // <hwuuid> overrides <uuid> as the UUID that the guest sees
	info := d.where("sysinfo", "@type", "smbios")
	if d.is("os/smbios/@mode", "emulate"); info == nil {
		d.is("os/smbios/@mode", "sysinfo")
		return
	}
	if !d.is("os/smbios/@mode", "sysinfo") {
		i.noteNode(info,
			"left out: libvirt shows these strings to the guest only with <smbios mode='sysinfo'/> in <os>")
		return
	}
	for _, table := range []string{"bios", "system", "baseBoard", "chassis"} {
		for _, e := range info.find(table).take().list("entry") {
			key, value := strings.ToLower(table)+"_"+e.peek("@name"), e.peek(textName)
			if _, repeated := i.Guest.SMBIOS[key]; repeated || key != "system_uuid" && !config.IsSMBIOSKey(key) {
				continue
			}
			e.get("@name")
			if e.get(textName); key == "system_uuid" {
				i.uuid(value)
			} else if value != "" {
				set(&i.Guest.SMBIOS, key, value)
			}
		}
	}
	for _, e := range info.find("oemStrings").take().list("entry") {
		i.Guest.OEMStrings = append(i.Guest.OEMStrings, e.take().get(textName))
	}
}

// set adds an entry to a map that may be nil.
func set(m *map[string]string, key, value string) {
	if *m == nil {
		*m = map[string]string{}
	}
	(*m)[key] = value
}

var versioned = regexp.MustCompile(`^pc-(q35|i440fx)-[0-9]+\.[0-9]+$`)

// machine imports the machine type and the kernel or firmware.
func (i *importer) machine(os *node) {
	if os.find("type") == nil {
		i.reject("os", "the machine type is missing")
		os.takeAll()
		return
	}
	if kind, arch := os.get("type"), os.get("type/@arch"); kind != "hvm" || arch != "" && arch != "x86_64" {
		i.reject("os", "type %.40q on %.40q: only fully virtualized x86_64 machines can be imported", kind, arch)
	}
	switch machine := os.get("type/@machine"); {
	case versioned.MatchString(machine):
		i.Guest.Machine = machine
	case strings.Contains(machine, "q35"):
		if machine != "q35" {
			i.note("machine", "%s replaces %s, which is specific to one distribution", config.DefaultMachine, machine)
		}
	case machine == "" || strings.HasPrefix(machine, "pc"):
		i.Guest.Machine = "pc-i440fx-10.0"
		if machine != "" && machine != "pc" {
			i.note("machine", "pc-i440fx-10.0 replaces %s, which is specific to one distribution", machine)
		}
	default:
		i.reject("machine", "%.40q: want pc or q35", machine)
	}
	if os.find("kernel") != nil {
		i.Guest.Kernel, i.Guest.Initrd, i.Guest.Cmdline = os.get("kernel"), os.get("initrd"), os.get("cmdline")
		return
	}
	i.firmware(os)
}

var (
	// stockUEFI and stockBIOS match the paths of the firmware that distributions ship.
	stockUEFI = regexp.MustCompile(`(?i)ovmf|edk2`)
	stockBIOS = regexp.MustCompile(`(?i)seabios|/bios(-256k)?\.bin$`)
	// withKeys matches the file names of those UEFI variable templates in which distributions have enrolled Secure Boot
	// keys.
	withKeys = regexp.MustCompile(`[._-](ms|secboot|suse|opensuse|snakeoil)[._-]`)
)

func (i *importer) firmware(os *node) {
	i.Guest.Firmware = config.FirmwareBIOS
	loader := os.peek("loader")
	if loader != "" && !stockUEFI.MatchString(loader) && !stockBIOS.MatchString(loader) {
		i.rejectNode(os.find("loader"),
			"%.200q is not OVMF or SeaBIOS: remove it if the guest runs on one of those", loader)
	}
	os.is("@firmware", "bios")
	os.is("loader/@readonly", "yes")
	os.is("loader/@type", "rom")
	selected, flash := os.is("@firmware", "efi"), os.is("loader/@type", "pflash")
	if !selected && !flash && !stockUEFI.MatchString(loader) {
		return
	}
	capable, _ := state(os, "loader/@secure")
	if on, _ := state(os.find("firmware").where("feature", "@name", "secure-boot"), "@enabled"); on {
		capable = true
	}
	// Secure Boot is in effect only if keys are enrolled. Without keys, even a firmware that supports it boots any
	// system.
	keys, set := state(os.find("firmware").where("feature", "@name", "enrolled-keys"), "@enabled")
	if template := os.peek("nvram/@template"); !set {
		keys = template == "" || withKeys.MatchString(path.Base(template))
	}
	if file := cmp.Or(os.get("nvram/"+textName), os.get("nvram/source/@file")); file != "" {
		i.variables(file)
	}
	i.Guest.Firmware = config.FirmwareUEFI
	if variables, imported := i.Firmware[firmware.VariablesFile]; imported {
		keys = firmware.HasPlatformKey(variables) // uefi-secure would add keys, and reject an unsigned system
	}
	if capable && keys {
		i.Guest.Firmware = config.FirmwareUEFISecure
	}
}

// units maps libvirt's units of memory, in lower case, to bytes.
var units = map[string]float64{
	"b": 1, "byte": 1, "bytes": 1,
	"": 1 << 10, "k": 1 << 10, "kib": 1 << 10, "kb": 1e3,
	"m": 1 << 20, "mib": 1 << 20, "mb": 1e6,
	"g": 1 << 30, "gib": 1 << 30, "gb": 1e9,
	"t": 1 << 40, "tib": 1 << 40, "tb": 1e12,
}

// mib returns the size at a path below n in MiB, rounded up as libvirt does. n has the attribute unit.
func (i *importer) mib(n *node, path string) int {
	unit, known := units[strings.ToLower(n.get("@unit"))]
	if !known {
		i.rejectNode(n, "the unit %.20q is not known", n.peek("@unit"))
	}
	return int(min(math.Ceil(float64(i.integer(n, path))*unit/(1<<20)), math.MaxInt32))
}

func (i *importer) memory(d *node) {
	if d.find("memory") == nil {
		i.reject("memory", "missing")
	}
	i.Guest.MemoryMiB = i.mib(d.find("memory").take(), textName)
	if current := d.find("currentMemory"); current != nil && i.mib(current.take(), textName) != i.Guest.MemoryMiB {
		i.noteNode(current, "left out: the guest always has all of its memory")
	}
	backing := d.find("memoryBacking").take()
	backing.find("nosharepages").take() // the kernel never merges pages of a guest's shared memory
	huge := backing.find("hugepages").take()
	switch page := huge.find("page").take(); {
	case huge == nil:
	case page == nil:
		i.Guest.HugePages = "2M"
		i.note(huge.path(),
			"the file gives no page size, so 2M is used: set `huge_pages: 1G` if the vendor requires it")
	default:
		size := i.mib(page, "@size")
		if i.Guest.HugePages = map[int]string{2: "2M", 1024: "1G"}[size]; i.Guest.HugePages == "" {
			i.rejectNode(page, "want pages of 2 MiB or 1 GiB")
		}
	}
}

// vcpus imports the number of vCPUs, their topology and their pinning.
func (i *importer) vcpus(d *node) {
	g := &i.Guest
	g.VCPUs = cmp.Or(i.integer(d, "vcpu"), 1)
	d.is("vcpu/@placement", "static")
	if t := d.find("cpu/topology").take(); t != nil {
		t.is("@clusters", "1")
		g.Topology = config.Topology{
			Sockets: i.integer(t, "@sockets"),
			Dies:    i.integer(t, "@dies"),
			Cores:   i.integer(t, "@cores"),
			Threads: i.integer(t, "@threads"),
		}
	} else if g.VCPUs > 1 {
		g.Topology.Sockets = g.VCPUs // libvirt's default, unlike QEMU's
	}
	if current := i.integer(d, "vcpu/@current"); current != 0 && current != g.VCPUs {
		i.note("vcpu/@current", "the guest starts with all its %d vCPUs, not with %d", g.VCPUs, current)
	}

	tune := d.find("cputune").take()
	cpus, priority := "", 0
	pins := map[int]int{}
	for _, pin := range tune.list("vcpupin") {
		if cpu, err := strconv.ParseUint(pin.peek("@cpuset"), 10, 16); err == nil {
			pin.get("@cpuset")
			cpus, pins[i.integer(pin, "@vcpu")] = config.CPUsDedicated, int(cpu)
		}
	}
	for _, s := range tune.list("vcpusched") {
		if s.is("@scheduler", "fifo", "rr") {
			s.get("@vcpus")
			cpus, priority = config.CPUsRealtime, max(priority, i.integer(s, "@priority"))
		}
	}
	var preferred []int
	for vcpu := range min(g.VCPUs, len(pins)) {
		if cpu, pinned := pins[vcpu]; pinned {
			preferred = append(preferred, cpu)
		}
	}
	if cpus != "" {
		i.ownCPUs("cputune", cpus, preferred, priority)
	}
	if g.CPUs == config.CPUsRealtime {
		d.find("memoryBacking/locked").take()
	}
}

func (i *importer) processor(c *node) {
	c.take().is("@migratable", "on")
	switch mode := c.get("@mode"); mode {
	case "host-passthrough", "maximum":
	case "host-model":
		i.note("cpu",
			"the guest uses the host's CPU model: if the servers' CPUs differ, set a named model (`bumpless doctor`)")
	case "", "custom":
		i.Guest.CPU = c.get("model")
	default:
		i.rejectNode(c, "the mode %.40q is not known", mode)
	}
	for _, f := range c.list("feature") {
		switch {
		case f.peek("@name") == "invtsc" && f.peek("@policy") != "disable":
			i.noteNode(f, "invtsc is left out: QEMU cannot move a guest that has it")
		case f.find("@policy") == nil || f.is("@policy", "force", "require"):
			i.cpuFlag("+" + f.get("@name"))
		case f.is("@policy", "disable", "forbid"):
			i.cpuFlag("-" + f.get("@name"))
		}
	}
	if len(c.find("numa").list("cell")) > 1 {
		i.rejectNode(c.find("numa"),
			"multiple NUMA cells are not supported: remove them, and the guest gets a single cell")
	}
}

// cpuSwitches lists the paths below <features> that set a property of QEMU's CPU.
var cpuSwitches = [][2]string{
	{"apic/@eoi", "kvm-pv-eoi"},
	{"pmu/@state", "pmu"},
	{"pvspinlock/@state", "kvm-pv-unhalt"},
	{"kvm/hint-dedicated/@state", "kvm-hint-dedicated"},
	{"kvm/poll-control/@state", "kvm-poll-control"},
	{"kvm/pv-ipi/@state", "kvm-pv-ipi"},
}

func (i *importer) features(f *node) {
	for _, always := range []string{"acpi", "apic", "pae"} {
		f.find(always).take()
	}
	for _, s := range cpuSwitches {
		if on, set := state(f, s[0]); set {
			i.cpuFlag(s[1] + map[bool]string{true: "=on", false: "=off"}[on])
		}
	}
	if hidden, _ := state(f, "kvm/hidden/@state"); hidden {
		i.cpuFlag("kvm=off")
	}
	if isOff(f, "vmport/@state") {
		i.disable(config.VMPort)
	}
	if hyperV := f.find("hyperv"); hyperV != nil {
		i.Guest.OS = config.Windows
		i.noteNode(hyperV, "replaced by `os: windows`, which sets Hyper-V's flags relaxed, vapic, spinlocks, vpindex, "+
			"runtime, synic, time, stimer and frequencies")
	}
}

func (i *importer) clock(c *node) {
	g := &i.Guest
	switch offset := c.get("@offset"); {
	case offset == "" || offset == config.ClockUTC || offset == config.ClockLocal || offset == "variable":
		if offset == config.ClockLocal || offset == "variable" && c.is("@basis", config.ClockLocal) {
			g.Clock = config.ClockLocal
			i.note("clock", "the guest's clock shows the server's local time, which is UTC on an appliance: "+
				"set `clock` to the guest's time zone, such as Europe/Paris")
			c.is("@adjustment", "0", "reset")
			break
		}
		c.is("@basis", config.ClockUTC)
		if seconds, err := strconv.Atoi(c.peek("@adjustment")); err == nil && seconds != 0 && offset == "variable" {
			c.get("@adjustment")
			g.Clock = fmt.Sprintf("utc%+ds", seconds)
		} else if c.is("@adjustment", "0", "reset"); g.OS == config.Windows {
			g.Clock = config.ClockUTC
		}
	case offset == "timezone" && c.peek("@timezone") != "":
		g.Clock = c.get("@timezone")
	default:
		i.rejectNode(c, "offset %.40q: want utc, localtime, variable, or timezone with the zone's name", offset)
	}
	c.where("timer", "@name", "rtc").is("@tickpolicy", "catchup")
	c.where("timer", "@name", "pit").is("@tickpolicy", "delay")
	if isOff(c.where("timer", "@name", "hpet"), "@present") {
		i.disable(config.HPET)
	}
	if isOff(c.where("timer", "@name", "kvmclock"), "@present") {
		i.cpuFlag("kvmclock=off")
	}
	if g.OS == config.Windows {
		c.where("timer", "@name", "hypervclock").is("@present", "yes")
	}
}

// power imports the guest's sleep states. It also accepts libvirt's actions for power-off, reboot and crash if they
// match how Bumpless treats every guest.
func (i *importer) power(d *node) {
	pm := d.find("pm").take()
	if isOff(pm, "suspend-to-mem/@enabled") {
		i.disable(config.S3)
	}
	if isOff(pm, "suspend-to-disk/@enabled") {
		i.disable(config.S4)
	}
	d.is("on_poweroff", "destroy")
	d.is("on_reboot", "restart")
	d.is("on_crash", "restart")
	panics := d.find("devices").list("panic")
	if len(panics) == 0 {
		d.is("on_crash", "destroy") // libvirt's default, which has no effect without a panic device
	}
	for _, p := range panics {
		if slices.Contains([]string{"", "isa", "pvpanic"}, p.peek("@model")) {
			p.take().get("@model")
		}
	}
}
