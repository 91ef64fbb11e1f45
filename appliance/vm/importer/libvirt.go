package importer

import (
	"encoding/xml"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"libvirt.org/go/libvirtxml"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
)

// handling is how an element of the imported file is handled: imported, ignored, dropped with a note, or rejected.
type handling struct {
	reason  string
	refused bool
}

func dropped(reason string) handling { return handling{reason: reason} }
func refused(reason string) handling { return handling{reason, true} }

var (
	taken    = handling{}
	noEffect = dropped("left out: it has no meaning here")
)

// elements sets how each field of libvirtxml.Domain is handled. Unlisted elements are rejected.
var elements = map[string]handling{
	"XMLName":       taken,
	"Type":          taken,
	"Name":          taken,
	"Memory":        taken,
	"VCPU":          taken,
	"OS":            taken,
	"CPU":           taken,
	"Clock":         taken,
	"Devices":       taken,
	"Features":      taken,
	"ID":            taken,
	"Metadata":      taken,
	"CurrentMemory": taken,
	"OnPoweroff":    taken,
	"OnReboot":      taken,
	"OnCrash":       taken,
	"CPUTune":       taken,

	"UUID":            noEffect,
	"HWUUID":          noEffect,
	"GenID":           noEffect,
	"Title":           noEffect,
	"Description":     noEffect,
	"Resource":        noEffect,
	"SecLabel":        noEffect,
	"Perf":            noEffect,
	"PM":              noEffect,
	"OnLockFailure":   noEffect,
	"IOThreadIDs":     noEffect,
	"DefaultIOThread": noEffect,
	"MemoryTune":      noEffect,
	"NUMATune":        noEffect,
	"IOMMUFD":         noEffect,
	"ThrottleGroups":  noEffect,

	"IOThreads":   dropped("left out: QEMU's main thread serves the disks"),
	"BlockIOTune": dropped("left out: the guest's disks are not throttled"),
	"SysInfo": dropped("left out: the guest sees QEMU's own serial numbers; " +
		"a licence that is bound to the old numbers must be renewed"),
	"MemoryBacking": dropped("left out: all memory is allocated at startup; " +
		"enable huge pages in /sys/kernel/mm/transparent_hugepage/shmem_enabled"),

	"MaximumMemory": refused(
		"memory cannot be added to a running guest: give the guest all the memory it needs, and remove <maxMemory>"),
	"VCPUs": refused("CPUs cannot be added to a running guest: remove <vcpus>"),
	"QEMUCommandline": refused("custom QEMU arguments are not supported: remove <qemu:commandline>, " +
		"and use the fields of a guest definition instead"),
	"LaunchSecurity": refused("encrypted memory cannot be moved: remove <launchSecurity>"),
}

// devices sets how each field of libvirtxml.DomainDeviceList is handled. Unlisted devices are rejected.
var devices = map[string]handling{
	"Emulator":     taken,
	"Disks":        taken,
	"Interfaces":   taken,
	"Channels":     taken,
	"Watchdogs":    taken,
	"Graphics":     taken,
	"Videos":       taken,
	"Controllers":  taken,
	"Serials":      taken,
	"Consoles":     taken,
	"Inputs":       taken,
	"MemBalloon":   taken,
	"RNGs":         taken,
	"Hubs":         taken,
	"Audios":       taken,
	"RedirFilters": taken,
	"Hostdevs":     taken,
	"TPMs":         taken,

	"PStore": noEffect,
	"NVRAM":  noEffect,
	"Leases": noEffect,
	"Crypto": noEffect,

	"Sounds":    dropped("left out: sound is not supported"),
	"RedirDevs": dropped("left out: USB redirection is not supported"),
	"Panics":    dropped("left out: the panic device is not supported; set the guest to reboot after a kernel panic"),
	"IOMMUs":    dropped("left out: a virtual IOMMU has no use without a host device"),

	"Parallels": refused("parallel ports are not supported: remove the port"),
	"Filesystems": refused(
		"shared host folders tie a guest to its host: copy the files into the guest, or share them by NFS"),
	"Shmems":     refused("shared memory ties guests to one host: remove <shmem>"),
	"Memorydevs": refused("memory modules are not supported: put all memory in <memory>"),
	"Smartcards": refused("smart cards are not supported: remove them"),
	"VSock":      refused("vsock is not supported: use a network port"),
}

// checkElements adds a note or an error for each non-zero field of the struct v, as the table prescribes.
func (i *importer) checkElements(v reflect.Value, table map[string]handling) {
	for n := range v.NumField() {
		f := v.Type().Field(n)
		if v.Field(n).IsZero() {
			continue
		}
		element, _, _ := strings.Cut(f.Tag.Get("xml"), ",")
		if element == "" || element == "-" {
			element = f.Name
		}
		switch how, known := table[f.Name]; {
		case !known:
			i.reject(element, "not supported by this release: remove it if the guest does not need it")
		case how.refused:
			i.reject(element, "%s", how.reason)
		case how != taken && how != noEffect:
			i.note(element, "%s", how.reason)
		}
	}
}

// FromLibvirt imports the XML of one libvirt domain, as printed by `virsh dumpxml`.
func FromLibvirt(text []byte, o Options) (Imported, error) {
	var d libvirtxml.Domain
	if err := d.Unmarshal(string(text)); err != nil {
		return Imported{}, fmt.Errorf("read libvirt's XML: %s", notANumber(string(text), err))
	}
	if d.Type == "xen" {
		return Imported{}, errXen
	}
	i := &importer{Options: o}
	i.name(d.Name)
	i.Guest.BudgetMs = o.BudgetMs
	i.checkElements(reflect.ValueOf(d), elements)
	i.system(text, d)
	i.machine(d)
	i.size(d)
	i.processor(d.CPU)
	if d.Devices != nil {
		i.checkElements(reflect.ValueOf(*d.Devices), devices)
		i.bootOrder(d.OS, d.Devices.Disks)
		i.devices(*d.Devices)
	}
	if i.Guest.TPM {
		i.tpmState(d.Name, d.UUID, "")
	}
	return i.end()
}

var parsed = regexp.MustCompile(`strconv\.\w+: parsing "([^"]*)": .*`)

// notANumber rewords a number parsing error to name the element or attribute, which the XML decoder omits.
func notANumber(text string, err error) string {
	m := parsed.FindStringSubmatch(err.Error())
	if m == nil {
		return err.Error()
	}
	value := regexp.QuoteMeta(m[1])
	where := regexp.MustCompile(`<(\w+)[^<>]*>\s*` + value + `\s*<|\s(\w+)\s*=\s*["']` + value +
		`["']`).FindStringSubmatch(text)
	if where == nil {
		return fmt.Sprintf("%.60q: want a whole number", m[1])
	}
	return fmt.Sprintf("%s: %.60q: want a whole number", where[1]+where[2], m[1])
}

var windowsID = regexp.MustCompile(`https?://microsoft\.com/win`)

// system detects a Windows guest by its libosinfo metadata, its local-time clock or its Hyper-V features. It also
// rejects domains that are not for KVM or QEMU.
func (i *importer) system(text []byte, d libvirtxml.Domain) {
	hyperv := d.Features != nil && d.Features.HyperV != nil
	local := d.Clock != nil && d.Clock.Offset == "localtime"
	if windowsID.Match(text) || hyperv || local {
		i.Guest.OS = config.Windows
	}
	if d.Type != "" && d.Type != "kvm" && d.Type != "qemu" {
		i.reject("domain", "type %q: only KVM and QEMU guests can be imported", d.Type)
	}
}

var versioned = regexp.MustCompile(`^pc-(q35|i440fx)-[0-9]+\.[0-9]+$`)

// machine imports the machine type and the kernel or firmware.
func (i *importer) machine(d libvirtxml.Domain) {
	if d.OS == nil || d.OS.Type == nil {
		i.reject("os", "the machine type is missing")
		return
	}
	os, t := d.OS, d.OS.Type
	if t.Type != "hvm" || t.Arch != "" && t.Arch != "x86_64" {
		i.reject("os", "type %q on %q: only fully virtualized x86_64 machines can be imported", t.Type, t.Arch)
	}
	switch {
	case versioned.MatchString(t.Machine):
		i.Guest.Machine = t.Machine
	case strings.Contains(t.Machine, "q35"):
		if t.Machine != "q35" {
			i.note("machine", "pc-q35-10.0 replaces %s, which is specific to one distribution", t.Machine)
		}
	case t.Machine == "" || strings.HasPrefix(t.Machine, "pc"):
		i.Guest.Machine = "pc-i440fx-10.0"
		if strings.Contains(t.Machine, "-") {
			i.note("machine", "pc-i440fx-10.0 replaces %s, which is specific to one distribution", t.Machine)
		}
	default:
		i.reject("machine", "%q: want pc or q35", t.Machine)
	}
	if os.Kernel != "" {
		i.Guest.Kernel, i.Guest.Initrd, i.Guest.Cmdline = os.Kernel, os.Initrd, os.Cmdline
		return
	}
	i.firmware(os)
}

func (i *importer) firmware(os *libvirtxml.DomainOS) {
	uefi := os.Firmware == "efi" || os.Loader != nil &&
		(os.Loader.Type == "pflash" || strings.Contains(strings.ToLower(os.Loader.Path), "ovmf"))
	secure := os.Loader != nil && os.Loader.Secure == "yes"
	if os.FirmwareInfo != nil {
		secure = secure ||
			slices.ContainsFunc(os.FirmwareInfo.Features, func(f libvirtxml.DomainOSFirmwareFeature) bool {
				return f.Name == "secure-boot" && f.Enabled == "yes"
			})
	}
	i.Guest.Firmware = config.FirmwareBIOS
	if uefi {
		i.Guest.Firmware = config.FirmwareUEFI
	}
	if secure {
		i.Guest.Firmware = config.FirmwareUEFISecure
	}
	if os.NVRam != nil && strings.TrimSpace(os.NVRam.NVRam) != "" {
		i.variables(strings.TrimSpace(os.NVRam.NVRam))
	}
}

// units maps libvirt's memory units to their size in KiB, which is libvirt's default unit.
var units = map[string]float64{"": 1, "KiB": 1, "k": 1, "b": 1. / 1024, "bytes": 1. / 1024, "KB": 1000. / 1024,
	"M": 1024, "MiB": 1024, "MB": 1e6 / 1024,
	"G": 1 << 20, "GiB": 1 << 20, "GB": 1e9 / 1024, "T": 1 << 30, "TiB": 1 << 30}

func (i *importer) size(d libvirtxml.Domain) {
	if d.VCPU != nil {
		i.Guest.VCPUs = int(d.VCPU.Value)
	}
	switch t := d.CPUTune; {
	case t == nil:
	case len(t.VCPUSched) > 0:
		i.ownCPUs("cputune", config.CPUsRealtime)
	case len(t.VCPUPin) > 0:
		i.ownCPUs("cputune", config.CPUsDedicated)
	}
	if d.Memory == nil {
		i.reject("memory", "missing")
		return
	}
	kib, known := units[d.Memory.Unit]
	if !known {
		i.reject("memory", "the unit %q is not known", d.Memory.Unit)
	}
	i.Guest.MemoryMiB = int(float64(d.Memory.Value) * kib / 1024)
}

func (i *importer) processor(c *libvirtxml.DomainCPU) {
	switch {
	case c == nil || c.Mode == "host-passthrough" || c.Mode == "maximum":
	case c.Mode == "host-model":
		i.note("cpu",
			"the guest uses the host's CPU model: if the servers' CPUs differ, set a named model (`bumpless doctor`)")
	case c.Model != nil && c.Model.Value != "":
		i.Guest.CPU = c.Model.Value
		for _, f := range c.Features {
			sign := map[string]string{
				"force":   ",+",
				"require": ",+",
				"":        ",+",
				"disable": ",-",
				"forbid":  ",-",
			}[f.Policy]
			if sign != "" {
				i.Guest.CPU += sign + f.Name
			}
		}
	}
	if c != nil && c.Numa != nil && len(c.Numa.Cell) > 1 {
		i.reject("numa", "multiple NUMA cells are not supported: remove them, and the guest gets a single cell")
	}
}

func (i *importer) devices(l libvirtxml.DomainDeviceList) {
	for n, d := range l.Disks {
		i.libvirtDisk(n, d)
	}
	i.libvirtPorts(l.Interfaces)
	for _, c := range l.Channels {
		switch {
		case c.Target != nil && c.Target.VirtIO != nil && c.Target.VirtIO.Name == "org.qemu.guest_agent.0":
			i.Guest.Agent = true
		case c.Target != nil && c.Target.VirtIO != nil && strings.HasPrefix(c.Target.VirtIO.Name, "com.redhat.spice"):
			i.note("channel", "left out: the screen is shown by VNC, without a clipboard")
		default:
			i.reject("channel", "only the guest agent's channel is supported: remove this channel")
		}
	}
	i.tpms(l.TPMs)
	for _, h := range l.Hostdevs {
		i.libvirtDevice(h)
	}
	for _, w := range l.Watchdogs {
		i.libvirtWatchdog(w)
	}
	i.Guest.Display = len(l.Graphics) > 0 || len(l.Videos) > 0 && l.Videos[0].Model.Type != "none"
	if i.Guest.Display && len(l.Videos) > 0 && !slices.Contains([]string{"vga", "none", ""}, l.Videos[0].Model.Type) {
		i.note("video", "a VGA card replaces %s", l.Videos[0].Model.Type)
	}
	if len(l.Serials) > 1 {
		i.note("serial", "only one of %d serial ports is imported", len(l.Serials))
	}
}

func (i *importer) libvirtDevice(h libvirtxml.DomainHostdev) {
	if h.SubsysPCI == nil || h.SubsysPCI.Source == nil || h.SubsysPCI.Source.Address == nil {
		i.reject("hostdev", "only PCI devices can be passed through: for USB, pass through the whole controller")
		return
	}
	i.libvirtPCI("hostdev", h.SubsysPCI.Source.Address)
}

func (i *importer) libvirtPCI(element string, a *libvirtxml.DomainAddressPCI) (device string) {
	part := func(n *uint) uint {
		if n == nil {
			return 0
		}
		return *n
	}
	return i.pciDevice(element, part(a.Domain), part(a.Bus), part(a.Slot), part(a.Function))
}

func (i *importer) tpms(list []libvirtxml.DomainTPM) {
	for _, t := range list {
		if b := t.Backend; b == nil || b.Emulator == nil {
			i.reject("tpm", "the host's own TPM ties the guest to that host: remove <tpm>, or use type emulator")
			continue
		}
		i.Guest.TPM = true
	}
}

func (i *importer) libvirtWatchdog(w libvirtxml.DomainWatchdog) {
	switch w.Model {
	case "itco": // part of the machine type, and disabled by default in QEMU
		return
	case "i6300esb":
	default:
		i.note("watchdog", "an i6300esb replaces %s", w.Model)
	}
	switch w.Action {
	case "", "reset":
		i.Guest.Watchdog = "reset"
	case "poweroff", "shutdown":
		i.Guest.Watchdog = "poweroff"
	default:
		i.Guest.Watchdog = "reset"
		i.note("watchdog", "reset replaces the action %s, which would leave the guest out of service", w.Action)
	}
}

// libvirtPorts imports the network interfaces. Some are passed-through host cards, which may have a standby port
// (<teaming>).
func (i *importer) libvirtPorts(list []libvirtxml.DomainInterface) {
	cards := map[string]string{} // device names, keyed by the alias of their standby port
	var ports []libvirtxml.DomainInterface
	for _, p := range list {
		if p.Source == nil || p.Source.Hostdev == nil || p.Source.Hostdev.PCI == nil ||
			p.Source.Hostdev.PCI.Address == nil {
			ports = append(ports, p)
			continue
		}
		card := i.libvirtPCI("interface", p.Source.Hostdev.PCI.Address)
		if p.Teaming != nil {
			cards[p.Teaming.Persistent] = card
		}
	}
	for _, p := range ports {
		n := len(i.Guest.Ports)
		if i.libvirtPort(p); p.Alias != nil && len(i.Guest.Ports) > n {
			i.Guest.Ports[n].StandbyFor = cards[p.Alias.Name]
		}
	}
}

func (i *importer) libvirtPort(p libvirtxml.DomainInterface) {
	mac := ""
	if p.MAC != nil {
		mac = p.MAC.Address
	}
	element := "interface " + mac
	if mac == "" {
		i.reject("interface", "<mac> is missing: libvirt adds it when it starts the guest (`virsh dumpxml`)")
		return
	}
	vlan := 0
	switch {
	case p.VLan == nil || len(p.VLan.Tags) == 0:
	case len(p.VLan.Tags) > 1 || p.VLan.Trunk == "yes":
		i.reject(element,
			"VLAN trunks are not supported: remove <vlan>, and tags pass unchanged if the bridge does not filter VLANs")
		return
	default:
		vlan = int(p.VLan.Tags[0].ID)
	}
	source := ""
	switch s := p.Source; {
	case s != nil && s.Bridge != nil:
		source = s.Bridge.Bridge
	case s != nil && s.Network != nil:
		source = s.Network.Network
	default:
		i.reject(element,
			"only ports on a bridge or a libvirt network can be imported: connect the port to a bridge of the host")
		return
	}
	model := config.ModelVirtio
	if given := p.Model; given == nil || !strings.HasPrefix(given.Type, "virtio") {
		if model = config.ModelE1000e; given != nil && given.Type != config.ModelE1000e {
			i.note(element, "an e1000e replaces %s", given.Type)
		}
	}
	if network := i.network(element, source); network != "" {
		i.port(mac, network, model, vlan)
		i.Guest.Ports[len(i.Guest.Ports)-1].Vhost = model == config.ModelVirtio && p.Driver != nil &&
			p.Driver.Name == "vhost"
		i.portName(element, p.Address)
	}
}

// portName adds a note with the name that the guest's operating system will give to the port that was just added,
// because the guest's network configuration may refer to the old name.
func (i *importer) portName(element string, was *libvirtxml.DomainAddress) {
	machine := i.Guest.Machine // "" means the default, a q35
	name, former := vm.PortName(machine, len(i.Guest.Ports)-1), ""
	if was != nil && was.PCI != nil && was.PCI.Bus != nil && was.PCI.Slot != nil {
		former = vm.NameAt(machine, int(*was.PCI.Bus), int(*was.PCI.Slot))
	}
	switch {
	case i.Guest.OS == config.Windows:
		i.note(element, "Windows will see a new network card: enter any static address again")
	case former == "":
		i.note(element,
			"Linux will name this port %s: update the guest's network configuration, or make it match by MAC address",
			name)
	case former != name:
		i.note(element,
			"Linux will name this port %s instead of %s: update the guest's network configuration, "+
				"or make it match by MAC address", name, former)
	}
}

func (i *importer) libvirtDisk(n int, d libvirtxml.DomainDisk) {
	element, path := fmt.Sprintf("disk %d", n+1), ""
	if d.Target != nil {
		element = "disk " + d.Target.Dev
	}
	var disk config.Disk
	switch s := d.Source; {
	case s == nil || s.File != nil && s.File.File == "":
	case s.File != nil:
		path = s.File.File
	case s.Block != nil:
		path = s.Block.Dev
	case onCeph(d):
		taken := false
		if disk, taken = i.cephDisk(element, d); !taken {
			return
		}
		path = disk.Path
	default:
		i.reject(element,
			"only files, block devices and Ceph images can be imported: "+
				"specify the path at which each server finds the disk")
		return
	}
	disk.Path, disk.Format, disk.Bus = path, config.FormatRaw, i.bus(element, d)
	if d.Driver != nil && d.Driver.Type != "" {
		disk.Format = d.Driver.Type
	}
	switch {
	case d.Device == "cdrom" && path == "":
		return // an empty drive
	case d.Device == "cdrom":
		disk.Kind = config.DiskCD
	case d.Device == "floppy":
		i.note(element, "left out: floppy drives are not supported")
		return
	case d.Device != "" && d.Device != "disk":
		i.reject(element, "device %q: only disks and CDs can be imported", d.Device)
		return
	case path == "":
		i.reject(element, "the disk has no image")
		return
	}
	if disk.Format != config.FormatRaw && disk.Format != config.FormatQcow2 {
		i.reject(element, "format %s: convert it with `qemu-img convert -O qcow2`", disk.Format)
		return
	}
	i.disk(disk)
}

func (i *importer) bus(element string, d libvirtxml.DomainDisk) string {
	bus := ""
	if d.Target != nil {
		bus = d.Target.Bus
	}
	switch bus {
	case config.BusVirtio, config.BusSATA, config.BusSCSI:
		return bus
	case "ide":
		return config.BusSATA
	}
	if d.Device != "floppy" {
		i.note(element, "SATA replaces the bus %q", bus)
	}
	return config.BusSATA
}

// IsLibvirt reports whether text is XML, that is, whether it parses up to a first element.
func IsLibvirt(text []byte) bool {
	d := xml.NewDecoder(strings.NewReader(string(text)))
	for {
		t, err := d.Token()
		if err != nil {
			return false
		}
		if _, is := t.(xml.StartElement); is {
			return true
		}
	}
}
