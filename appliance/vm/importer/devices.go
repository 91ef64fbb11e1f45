package importer

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"bumpless/appliance/config"
)

// devices imports the devices of the libvirt domain d.
func (i *importer) devices(d *node) {
	all := d.find("devices").take()
	buses := i.guestBuses(all)
	for _, disk := range i.bootOrder(d.find("os"), all.list("disk")) {
		i.libvirtDisk(disk.take(), buses)
	}
	i.scsiControllers(all)
	i.libvirtPorts(all.list("interface"), buses)
	for _, h := range all.list("hostdev") {
		if h.is("@mode", "subsystem"); !h.is("@type", "pci") {
			i.rejectNode(h, "only PCI devices can be passed through: for USB, pass through the whole controller")
			continue
		}
		i.hostDevice(h, buses)
	}
	i.characterDevices(all)
	i.screen(all)
	i.tpm(d, all.find("tpm"))
	for _, w := range all.list("watchdog") {
		i.libvirtWatchdog(w)
	}
	all.find("rng").is("@model", "virtio")
	all.find("memballoon").is("@model", "none")
	for _, f := range all.list("filesystem") {
		if f.peek("target/@dir") == "ptp" && f.find("readonly") != nil {
			i.noteNode(f, noPTPStatus)
		}
	}
}

// noPTPStatus is the note for the operator when the importer omits the shared folder from which ABB's SSC600 SW reads
// its host's PTP status.
const noPTPStatus = "the host's PTP status folder is left out, because a shared folder prevents moves: " +
	"the guest cannot read its host's synchronisation state, so check its time source"

// guestBuses maps the indexes of a q35 machine's PCI Express root ports to the numbers that the guest gives to their
// buses. libvirt's addresses use the index. The firmware numbers the buses depth first, by ascending address.
func (i *importer) guestBuses(devices *node) map[int]int {
	type bridge struct {
		index, parent, place int
		rootPort             bool
	}
	var bridges []bridge
	for _, c := range devices.list("controller") {
		if c.peek("@type") != "pci" || strings.HasSuffix(c.peek("@model"), "-root") {
			continue
		}
		if c.find("address") == nil {
			return nil // the XML has no controller addresses yet; libvirt will assign them in index sequence
		}
		bridges = append(bridges, bridge{
			index:    peekInteger(c, "@index"),
			parent:   peekInteger(c, "address/@bus"),
			place:    peekInteger(c, "address/@slot")*8 + peekInteger(c, "address/@function"),
			rootPort: c.peek("@model") == "pcie-root-port",
		})
	}
	slices.SortStableFunc(bridges, func(a, b bridge) int { return cmp.Compare(a.place, b.place) })
	buses, last := map[int]int{}, 0
	var number func(parent int)
	number = func(parent int) {
		for _, b := range bridges {
			if _, seen := buses[b.index]; b.parent == parent && b.index > 0 && !seen {
				if last++; b.rootPort {
					buses[b.index] = last
				} else {
					buses[b.index] = -1
				}
				number(b.index)
			}
		}
	}
	number(0)
	return buses
}

// peekInteger returns the number at a path below the XML node n, or 0 if there is no valid number. It does not mark the
// value as imported.
func peekInteger(n *node, path string) (value int) {
	_, _ = fmt.Sscanf(n.peek(path), "%v", &value)
	return value
}

// guestAddress returns the PCI address that a device has in the guest, or "" if it has none that can be kept.
func (i *importer) guestAddress(device *node, buses map[int]int) string {
	a := device.find("address")
	if !a.is("@type", "pci") {
		return ""
	}
	a.is("@multifunction", "off")
	bus := i.integer(a, "@bus")
	address := fmt.Sprintf("%04x:%02x:%02x.%x", i.integer(a, "@domain"), cmp.Or(buses[bus], bus),
		i.integer(a, "@slot"), i.integer(a, "@function"))
	if _, _, err := config.ParsePCIAddress(cmp.Or(i.Guest.Machine, config.DefaultMachine), address); err != nil {
		i.noteNode(a, "left out: only function 0 on the root bus or on a root port can be kept, "+
			"so the device gets the next free address")
		return ""
	}
	return address
}

// bootOrder returns the disks in libvirt's boot sequence. Bumpless boots disks as they are listed, and a BIOS tries
// only the first hard disk. libvirt sets the sequence either per disk or per device type.
func (i *importer) bootOrder(os *node, disks []*node) []*node {
	var kinds []string
	for _, b := range os.list("boot") {
		if b.is("@dev", "hd", "cdrom") {
			kinds = append(kinds, b.peek("@dev"))
		}
	}
	// libvirt sorts the disks of each bus by their names: vda to vdz, then vdaa.
	name := func(d *node) string { return d.peek("target/@dev") }
	given := slices.Clone(disks)
	firstOfBus := func(d *node) int {
		return slices.IndexFunc(given, func(o *node) bool { return o.peek("target/@bus") == d.peek("target/@bus") })
	}
	slices.SortStableFunc(disks, func(a, b *node) int {
		return cmp.Or(firstOfBus(a)-firstOfBus(b), len(name(a))-len(name(b)), cmp.Compare(name(a), name(b)))
	})
	places := map[*node]int{}
	for _, d := range disks {
		kind := map[string]string{"": "hd", "disk": "hd", "cdrom": "cdrom"}[d.peek("@device")]
		places[d] = cmp.Or(i.integer(d, "boot/@order"), slices.Index(kinds, kind)+1, math.MaxInt)
	}
	earlier := func(a, b *node) int { return cmp.Compare(places[a], places[b]) }
	if !slices.IsSortedFunc(disks, earlier) {
		slices.SortStableFunc(disks, earlier)
		i.note("boot",
			"the disks were sorted into boot order: device names such as vda may change, "+
				"so mount them by UUID or label")
	}
	return disks
}

func (i *importer) libvirtDisk(d *node, buses map[int]int) {
	element := "disk " + cmp.Or(d.get("target/@dev"), fmt.Sprintf("in line %d", d.line))
	rejectDisk := func(format string, args ...any) {
		i.reject(element, format, args...)
		d.takeAll()
	}
	disk := config.Disk{Format: cmp.Or(d.get("driver/@type"), config.FormatRaw)}
	d.is("driver/@name", "qemu")
	d.is("driver/@cache", "none")
	d.is("driver/@discard", "unmap")
	d.is("blockio/@logical_block_size", "512")
	if b := d.find("backingStore"); b != nil && len(b.children) == 0 {
		b.take() // libvirt's way to state that there is no backing file
	}
	switch kind := d.get("@type"); {
	case kind == "" || kind == "file":
		d.find("source").take()
		disk.Path = d.get("source/@file")
	case kind == "block":
		disk.Path = d.get("source/@dev")
	case kind == "network" && d.is("source/@protocol", "rbd"):
		if err := i.cephDisk(element, d, &disk); err != nil {
			rejectDisk("%v", err)
			return
		}
	default:
		rejectDisk("only files, block devices and Ceph images can be imported: " +
			"specify the path at which each server finds the disk")
		return
	}
	readOnly := d.find("readonly").take() != nil
	switch device := d.get("@device"); {
	case device == "floppy" || device == "cdrom" && disk.Path == "":
		i.note(element, "left out: floppy drives and empty drives are not supported")
		d.takeAll()
		return
	case device != "" && device != "disk" && device != "cdrom":
		rejectDisk("device %.40q: only disks and CDs can be imported", device)
		return
	case disk.Path == "":
		rejectDisk("the disk has no image")
		return
	case disk.Format != config.FormatRaw && disk.Format != config.FormatQcow2:
		rejectDisk("format %.40s: convert it with `qemu-img convert -O qcow2`", disk.Format)
		return
	case device == "cdrom":
		disk.Kind = config.DiskCD
	case readOnly:
		disk.Kind = config.DiskReadOnly
	}
	if readOnly {
		d.find("shareable").take()
	}
	if disk.Bus = i.bus(element, d); disk.Bus == config.BusVirtio {
		disk.PCIAddress = i.guestAddress(d, buses)
	}
	disk.Serial, disk.WWN = d.get("serial"), strings.TrimPrefix(strings.ToLower(d.get("wwn")), "0x")
	i.disk(disk)
}

// bus returns the bus of a disk. Without that attribute, libvirt derives the bus from the device's name.
func (i *importer) bus(element string, d *node) string {
	name := d.peek("target/@dev")
	bus := cmp.Or(d.get("target/@bus"),
		map[string]string{"vd": "virtio", "sd": "scsi"}[name[:min(2, len(name))]], "ide")
	builtIn := config.BusSATA // the machine's built-in disk controller, which the configuration calls sata
	if strings.Contains(i.Guest.Machine, "i440fx") {
		builtIn = "ide"
	}
	if bus == config.BusVirtio || bus == config.BusSCSI {
		return bus
	}
	if bus != builtIn {
		i.note(element, "%s replaces the bus %.20q", strings.ToUpper(builtIn), bus)
	}
	return config.BusSATA
}

// scsiControllers rejects the import if the guest has SCSI disks and a SCSI controller other than virtio-scsi.
func (i *importer) scsiControllers(devices *node) {
	if !slices.ContainsFunc(i.Guest.Disks, func(d config.Disk) bool { return d.Bus == config.BusSCSI }) {
		return
	}
	found := false
	for _, c := range devices.list("controller") {
		if c.peek("@type") != "scsi" {
			continue
		}
		if found = true; !strings.HasPrefix(c.peek("@model"), "virtio") {
			i.rejectNode(c, "only virtio-scsi is supported: set that model if the guest has its driver, "+
				"or put the disks on the bus sata")
		}
	}
	if !found {
		i.note("devices/controller", "the SCSI disks are on a virtio-scsi controller: the guest needs its driver")
	}
}

// hostDevice imports a passed-through PCI device, and returns its name in the configuration.
func (i *importer) hostDevice(h *node, buses map[int]int) string {
	a := h.find("source/address")
	if a == nil || a.find("@type") != nil && !a.is("@type", "pci") {
		i.rejectNode(h, "want the PCI address of the host's device in <source>")
		return ""
	}
	name := i.pciDevice(h.name, i.integer(a.take(), "@domain"), i.integer(a, "@bus"), i.integer(a, "@slot"),
		i.integer(a, "@function"))
	if address := i.guestAddress(h, buses); address != "" {
		set(&i.Guest.DeviceAddresses, name, address)
	}
	return name
}

// libvirtPorts imports the network interfaces. Some are passed-through host cards.
func (i *importer) libvirtPorts(list []*node, buses map[int]int) {
	for _, p := range list {
		if p.is("@type", "hostdev") {
			i.hostDevice(p, buses)
		}
	}
	for _, p := range list {
		if p.peek("@type") == "hostdev" {
			continue
		}
		if port, ok := i.libvirtPort(p, buses, len(list) == 1); ok {
			i.Guest.Ports = append(i.Guest.Ports, port)
		}
	}
}

func (i *importer) libvirtPort(p *node, buses map[int]int, only bool) (port config.Port, ok bool) {
	port.MAC = strings.ToLower(p.get("mac/@address"))
	if port.MAC == "" {
		i.rejectNode(p, "<mac> is missing: libvirt adds it when it defines the guest (`virsh dumpxml`)")
		return port, false
	}
	element := "interface " + port.MAC
	kind := p.get("@type")
	source := map[string]string{
		"bridge":   "source/@bridge",
		"network":  "source/@network",
		"direct":   "source/@dev",
		"ethernet": "target/@dev",
	}[kind]
	if source == "" || p.peek(source) == "" {
		i.rejectNode(p, "only ports on a bridge, a libvirt network or a named interface can be imported: "+
			"connect the port to a bridge of the host")
		return port, false
	}
	port.Network = i.network(element, p.get(source), only)
	if kind == "direct" || kind == "ethernet" {
		i.apply(report("", noOpenVSwitch), element, 0)
	}
	if v := p.find("virtualport"); v.peek("@type") == "openvswitch" {
		i.noteNode(v, noOpenVSwitch)
	}
	if len(p.find("vlan").list("tag")) == 1 {
		port.VLAN = i.integer(p, "vlan/tag/@id")
		p.is("vlan/@trunk", "no")
	}
	p.is("port/@isolated", "no")
	if p.is("link/@state", "up"); p.is("link/@state", "down") {
		port.Link = config.LinkDown
	}
	port.Model = config.ModelVirtio
	switch model := p.get("model/@type"); {
	case model == config.ModelVirtio:
	case strings.HasPrefix(model, "virtio"):
		i.note(element, "virtio replaces %.40s", model)
	default:
		if port.Model = config.ModelE1000e; model != config.ModelE1000e {
			i.note(element, "an e1000e replaces %.40s", cmp.Or(model, "libvirt's default, the rtl8139"))
		}
	}
	p.is("driver/@name", "qemu")
	port.Vhost = port.Model == config.ModelVirtio && p.is("driver/@name", "vhost")
	port.PCIAddress = i.guestAddress(p, buses)
	return port, port.Network != ""
}

const noOpenVSwitch = "a Linux bridge replaces Open vSwitch or macvtap: configure their VLANs and filters again"

// characterDevices imports the serial port and the guest agent's channel.
func (i *importer) characterDevices(devices *node) {
	for _, name := range []string{"serial", "console"} {
		for n, s := range devices.list(name) {
			if kind := s.peek("@type"); slices.Contains([]string{"dev", "tcp", "udp", "pipe"}, kind) {
				i.rejectNode(s, "a serial line of type %s cannot follow the guest to another server: "+
					"use a serial device server on the network", kind)
			} else if n == 0 && s.peek("target/@type") != "virtio" && s.is("@type", "pty") {
				s.is("target/@type", "isa-serial", "serial")
				s.is("target/@port", "0")
				s.is("target/model/@name", "isa-serial")
			}
		}
	}
	for _, c := range devices.list("channel") {
		switch name := c.peek("target/@name"); {
		case name == "org.qemu.guest_agent.0":
			i.Guest.Agent = true
			i.noteNode(c, "the guest agent's channel is connected to Bumpless")
		case strings.HasPrefix(name, "com.redhat.spice") || strings.HasPrefix(name, "org.spice-space"):
			i.noteNode(c, "left out: the screen is shown by VNC, without a clipboard")
		}
	}
}

func (i *importer) screen(devices *node) {
	video := devices.find("video")
	none := video.is("model/@type", "none")
	i.Guest.Display = devices.find("graphics") != nil || video != nil && !none
	devices.find("graphics").is("@type", "vnc")
	if model := video.peek("model/@type"); model != "" && !none && !video.is("model/@type", "vga") {
		i.noteNode(video, "a VGA card replaces %.40s", model)
	}
	for _, in := range devices.list("input") {
		if in.peek("@bus") == "ps2" || i.Guest.Display && in.peek("@type") == "tablet" && in.peek("@bus") == "usb" {
			in.is("@type", "mouse", "keyboard", "tablet")
			in.get("@bus")
		}
	}
}

func (i *importer) tpm(d, t *node) {
	if t == nil {
		return
	}
	if !t.is("backend/@type", "emulator") {
		i.rejectNode(t, "the host's own TPM ties the guest to that host: remove <tpm>, or use type emulator")
		return
	}
	if t.find("backend/@version") != nil && !t.is("backend/@version", "2.0") {
		i.rejectNode(t, "only TPM 2.0 is supported: remove <tpm>, or set that version and provision the guest again")
		return
	}
	t.is("@model", "tpm-crb")
	source := ""
	if t.is("backend/source/@type", "dir") {
		source = t.get("backend/source/@path")
	}
	i.Guest.TPM = true
	i.tpmState(d.peek("name"), d.peek("uuid"), source)
}

func (i *importer) libvirtWatchdog(w *node) {
	switch model := w.take().get("@model"); {
	case model == "itco":
		i.noteNode(w, "the iTCO watchdog is part of every q35 machine, and has QEMU's default settings")
		return
	case i.Guest.Watchdog != "":
		i.noteNode(w, "left out: the guest has one watchdog")
		return
	case model != "i6300esb":
		i.note("watchdog", "an i6300esb replaces %.40s", model)
	}
	switch action := w.get("@action"); action {
	case "", "reset":
		i.Guest.Watchdog = "reset"
	case "poweroff":
		i.Guest.Watchdog = "poweroff"
	default:
		i.Guest.Watchdog = "reset"
		i.note("watchdog", "reset replaces the action %.40s, which would leave the guest out of service", action)
	}
}
