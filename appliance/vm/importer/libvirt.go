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

// fate of an element of libvirt's XML that has no code of its own here.
type fate struct {
	why     string
	refused bool
}

func dropped(why string) fate { return fate{why: why} }
func refused(why string) fate { return fate{why, true} }

var (
	taken    = fate{}
	noEffect = dropped("left out: it has no meaning here")
)

// elements of a domain, by libvirtxml's names. One that is not listed is refused.
var elements = map[string]fate{
	"XMLName": taken, "Type": taken, "Name": taken, "Memory": taken, "VCPU": taken, "OS": taken, "CPU": taken, "Clock": taken, "Devices": taken, "Features": taken,
	"ID": taken, "UUID": noEffect, "HWUUID": noEffect, "GenID": noEffect, "Title": noEffect, "Description": noEffect, "Metadata": taken,
	"CurrentMemory": taken, "Resource": noEffect, "SecLabel": noEffect, "Perf": noEffect, "PM": noEffect,
	"OnPoweroff": taken, "OnReboot": taken, "OnCrash": taken, "OnLockFailure": noEffect,
	"IOThreads": dropped("left out: QEMU's main thread serves the disks"), "IOThreadIDs": noEffect, "DefaultIOThread": noEffect,
	"CPUTune": taken, "BlockIOTune": dropped("left out: the guest's disks are not throttled"),
	"MemoryTune": noEffect, "NUMATune": noEffect, "SysInfo": dropped("left out: the guest sees QEMU's own serial numbers; a licence that is bound to them has to be renewed"),
	"MemoryBacking": dropped("left out: all memory is taken at the start; huge pages by /sys/kernel/mm/transparent_hugepage/shmem_enabled"),
	"MaximumMemory": refused("memory cannot be added to a running guest: give it all that it needs, and take <maxMemory> out"),
	"VCPUs":         refused("CPUs cannot be added to a running guest: take <vcpus> out"),
	"IOMMUFD":       noEffect, "ThrottleGroups": noEffect,
	"QEMUCommandline": refused("QEMU's own arguments are not passed on: take <qemu:commandline> out, and say what the guest needs by the fields of a definition"),
	"LaunchSecurity":  refused("encrypted memory cannot be moved: take <launchSecurity> out"),
}

// devices, likewise.
var devices = map[string]fate{
	"Emulator": taken, "Disks": taken, "Interfaces": taken, "Channels": taken, "Watchdogs": taken, "Graphics": taken, "Videos": taken,
	"Controllers": taken, "Serials": taken, "Consoles": taken, "Inputs": taken, "MemBalloon": taken, "RNGs": taken, "Hubs": taken,
	"Sounds": dropped("left out: there is no sound"), "Audios": taken, "RedirDevs": dropped("left out: no USB device is redirected"), "RedirFilters": taken,
	"Panics": dropped("left out: a guest that panics should reboot by itself"), "PStore": noEffect, "NVRAM": noEffect,
	"Parallels":   refused("there is no parallel port: take it out"),
	"Filesystems": refused("folders of the host tie a guest to it: copy the files into the guest, or share them by NFS"),
	"Hostdevs":    taken,
	"TPMs":        taken,
	"Shmems":      refused("memory that guests share ties them to one host: take <shmem> out"),
	"Memorydevs":  refused("memory modules are not supported: give all memory in <memory>"),
	"Smartcards":  refused("there are no smart cards: take them out"),
	"VSock":       refused("there is no vsock: use a network port"),
	"Leases":      noEffect, "IOMMUs": dropped("left out: there is nothing to protect without a device of the host"), "Crypto": noEffect,
}

// sort out the fields of a struct that have a value.
func (i *importer) sort(v reflect.Value, fates map[string]fate) {
	for n := range v.NumField() {
		f := v.Type().Field(n)
		if v.Field(n).IsZero() {
			continue
		}
		element, _, _ := strings.Cut(f.Tag.Get("xml"), ",")
		if element == "" || element == "-" {
			element = f.Name
		}
		switch fate, known := fates[f.Name]; {
		case !known:
			i.reject(element, "this release does not know what to do with it: take it out if the guest can do without")
		case fate.refused:
			i.reject(element, "%s", fate.why)
		case fate != taken && fate != noEffect:
			i.note(element, "%s", fate.why)
		}
	}
}

// FromLibvirt reads the XML of one domain, as `virsh dumpxml` writes it.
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
	i.sort(reflect.ValueOf(d), elements)
	i.system(text, d)
	i.machine(d)
	i.size(d)
	i.processor(d.CPU)
	if d.Devices != nil {
		i.sort(reflect.ValueOf(*d.Devices), devices)
		i.bootOrder(d.OS, d.Devices.Disks)
		i.devices(*d.Devices)
	}
	return i.end()
}

var parsed = regexp.MustCompile(`strconv\.\w+: parsing "([^"]*)": .*`)

// notANumber names the element or attribute whose value could not be read, which the decoder does not.
func notANumber(text string, err error) string {
	m := parsed.FindStringSubmatch(err.Error())
	if m == nil {
		return err.Error()
	}
	value := regexp.QuoteMeta(m[1])
	where := regexp.MustCompile(`<(\w+)[^<>]*>\s*` + value + `\s*<|\s(\w+)\s*=\s*["']` + value + `["']`).FindStringSubmatch(text)
	if where == nil {
		return fmt.Sprintf("%.60q: want a whole number", m[1])
	}
	return fmt.Sprintf("%s: %.60q: want a whole number", where[1]+where[2], m[1])
}

var windowsID = regexp.MustCompile(`https?://microsoft\.com/win`)

// system: Windows by libosinfo's word, by its clock, or by the features that only it uses.
func (i *importer) system(text []byte, d libvirtxml.Domain) {
	hyperv := d.Features != nil && d.Features.HyperV != nil
	local := d.Clock != nil && d.Clock.Offset == "localtime"
	if windowsID.Match(text) || hyperv || local {
		i.Guest.OS = config.Windows
	}
	if d.Type != "" && d.Type != "kvm" && d.Type != "qemu" {
		i.reject("domain", "type %q: only guests of KVM and QEMU can be taken", d.Type)
	}
}

var versioned = regexp.MustCompile(`^pc-(q35|i440fx)-[0-9]+\.[0-9]+$`)

// machine and firmware.
func (i *importer) machine(d libvirtxml.Domain) {
	if d.OS == nil || d.OS.Type == nil {
		i.reject("os", "it names no machine")
		return
	}
	os, t := d.OS, d.OS.Type
	if t.Type != "hvm" || t.Arch != "" && t.Arch != "x86_64" {
		i.reject("os", "type %q on %q: only whole machines of x86_64 can be taken", t.Type, t.Arch)
	}
	switch {
	case versioned.MatchString(t.Machine):
		i.Guest.Machine = t.Machine
	case strings.Contains(t.Machine, "q35"):
		if t.Machine != "q35" {
			i.note("machine", "pc-q35-10.0 in the place of %s, which only its distribution has", t.Machine)
		}
	case t.Machine == "" || strings.HasPrefix(t.Machine, "pc"):
		i.Guest.Machine = "pc-i440fx-10.0"
		if strings.Contains(t.Machine, "-") {
			i.note("machine", "pc-i440fx-10.0 in the place of %s, which only its distribution has", t.Machine)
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
	uefi := os.Firmware == "efi" || os.Loader != nil && (os.Loader.Type == "pflash" || strings.Contains(strings.ToLower(os.Loader.Path), "ovmf"))
	secure := os.Loader != nil && os.Loader.Secure == "yes"
	if os.FirmwareInfo != nil {
		secure = secure || slices.ContainsFunc(os.FirmwareInfo.Features, func(f libvirtxml.DomainOSFirmwareFeature) bool { return f.Name == "secure-boot" && f.Enabled == "yes" })
	}
	i.Guest.Firmware = config.FirmwareBIOS
	if uefi {
		i.Guest.Firmware = config.FirmwareUEFI
	}
	if secure {
		i.Guest.Firmware = config.FirmwareUEFISecure
	}
	if os.NVRam != nil {
		i.note("nvram", newVariables)
	}
}

// units of memory, in KiB; libvirt's own is KiB.
var units = map[string]float64{"": 1, "KiB": 1, "k": 1, "b": 1. / 1024, "bytes": 1. / 1024, "KB": 1000. / 1024, "M": 1024, "MiB": 1024, "MB": 1e6 / 1024,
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
		i.note("cpu", "the host's own CPU: servers whose CPUs differ need a named model (`bumpless doctor`)")
	case c.Model != nil && c.Model.Value != "":
		i.Guest.CPU = c.Model.Value
		for _, f := range c.Features {
			sign := map[string]string{"force": ",+", "require": ",+", "": ",+", "disable": ",-", "forbid": ",-"}[f.Policy]
			if sign != "" {
				i.Guest.CPU += sign + f.Name
			}
		}
	}
	if c != nil && c.Numa != nil && len(c.Numa.Cell) > 1 {
		i.reject("numa", "several memory cells: take them out, the guest gets one")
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
			i.reject("channel", "only the guest agent's is supported: take it out")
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
		i.note("video", "a VGA card in the place of %s", l.Videos[0].Model.Type)
	}
	if len(l.Serials) > 1 {
		i.note("serial", "one line of %d: the others are left out", len(l.Serials))
	}
}

func (i *importer) libvirtDevice(h libvirtxml.DomainHostdev) {
	if h.SubsysPCI == nil || h.SubsysPCI.Source == nil || h.SubsysPCI.Source.Address == nil {
		i.reject("hostdev", "only PCI devices can be given to a guest: for USB, give it the whole controller")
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
			i.reject("tpm", "the host's own TPM ties the guest to it: take <tpm> out, or use type emulator")
			continue
		}
		i.Guest.TPM = true
		i.note("tpm", newTPM)
	}
}

func (i *importer) libvirtWatchdog(w libvirtxml.DomainWatchdog) {
	switch w.Model {
	case "itco": // part of the machine; QEMU's default is off
		return
	case "i6300esb":
	default:
		i.note("watchdog", "an i6300esb in the place of %s", w.Model)
	}
	switch w.Action {
	case "", "reset":
		i.Guest.Watchdog = "reset"
	case "poweroff", "shutdown":
		i.Guest.Watchdog = "poweroff"
	default:
		i.Guest.Watchdog = "reset"
		i.note("watchdog", "reset in the place of %s: nobody would let the guest run on", w.Action)
	}
}

// libvirtPorts: some are cards of the host. Another port may stand in for one (<teaming>).
func (i *importer) libvirtPorts(list []libvirtxml.DomainInterface) {
	cards := map[string]string{} // by the alias of what stands in
	var ports []libvirtxml.DomainInterface
	for _, p := range list {
		if p.Source == nil || p.Source.Hostdev == nil || p.Source.Hostdev.PCI == nil || p.Source.Hostdev.PCI.Address == nil {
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
		i.reject("interface", "it has no <mac>: libvirt writes one when it starts the guest (`virsh dumpxml`)")
		return
	}
	vlan := 0
	switch {
	case p.VLan == nil || len(p.VLan.Tags) == 0:
	case len(p.VLan.Tags) > 1 || p.VLan.Trunk == "yes":
		i.reject(element, "several VLANs: take <vlan> out, and tags pass as they are where the bridge does not filter VLANs")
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
		i.reject(element, "only ports on a bridge or a network of libvirt can be taken: put it on a bridge of the host")
		return
	}
	model := config.ModelVirtio
	if given := p.Model; given == nil || !strings.HasPrefix(given.Type, "virtio") {
		if model = config.ModelE1000e; given != nil && given.Type != config.ModelE1000e {
			i.note(element, "an e1000e in the place of %s", given.Type)
		}
	}
	if network := i.network(element, source); network != "" {
		i.port(mac, network, model, vlan)
		i.Guest.Ports[len(i.Guest.Ports)-1].Vhost = model == config.ModelVirtio && p.Driver != nil && p.Driver.Name == "vhost"
		i.portName(element, p.Address)
	}
}

// portName notes what the guest's system calls its newest port: the guest's network configuration may
// name it.
func (i *importer) portName(element string, was *libvirtxml.DomainAddress) {
	machine := i.Guest.Machine // "" is a q35
	name, former := vm.PortName(machine, len(i.Guest.Ports)-1), ""
	if was != nil && was.PCI != nil && was.PCI.Bus != nil && was.PCI.Slot != nil {
		former = vm.NameAt(machine, int(*was.PCI.Bus), int(*was.PCI.Slot))
	}
	switch {
	case i.Guest.OS == config.Windows:
		i.note(element, "Windows takes it for a new network card: enter an address that is not given by DHCP anew")
	case former == "":
		i.note(element, "Linux calls it %s here: adapt the guest's network configuration, or let that match the MAC address", name)
	case former != name:
		i.note(element, "Linux calls it %s here, and called it %s: adapt the guest's network configuration, or let that match the MAC address", name, former)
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
		i.reject(element, "only files, block devices and images of Ceph can be taken: give the path by which each server reaches it")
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
		i.note(element, "left out: there is no floppy drive")
		return
	case d.Device != "" && d.Device != "disk":
		i.reject(element, "device %q: only disks and CDs can be taken", d.Device)
		return
	case path == "":
		i.reject(element, "it has no image")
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
		i.note(element, "on SATA in the place of %q", bus)
	}
	return config.BusSATA
}

// IsLibvirt tells whether a file is XML, by its first element.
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
