package importer

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/appliance/config"
)

// seapathRules lists the rules for the inventory variables of a virtual machine that the importer does not use. Their
// meanings come from SEAPATH's Ansible role deploy_vms_cluster and its templates.
var seapathRules = []rule{
	forbid("xml_path", "the machine is defined by that libvirt XML file: import that file instead"),
	forbid("pinned_host", "set preferred_host instead, and `failover: pinned` in the guest's definition"),
	forbid("sriov",
		"pools of virtual functions are not supported: use pci_passthrough, or a bridge on the process bus"),
	forbid("dpdk", "DPDK is not supported: use a Linux bridge"),
	forbid("colocated_vms strong_colocation crm_config_cmd",
		"Pacemaker's constraints are not supported: remove them, and set preferred_host"),
	report("ansible_* description wait_for_connection force live_migration migration_user "+
		"*/trustGuestRxFilters sv_interfaces/mode direct_interfaces/mode", noEffect),
	report("migrate_to_timeout", "left out: move.timeout_s applies to all guests"),
	report("priority", "left out: guests have no priorities"),
	report("emulatorpin", "left out: QEMU's other threads run on the CPUs that guest_cpus leaves free"),
	report("rt_priority", "left out: the machine does not have the feature rt"),
	report("nb_cpu", "left out: cpuset sets the number of vCPUs"),
}

// variables holds the inventory variables that the importer has not used yet, by name.
type variables map[string]any

// take removes a variable and returns its value, or nil if it is not set.
func (v variables) take(name string) any {
	defer delete(v, name)
	return v[name]
}

// accountFor applies the rules to the inventory variables that the importer has not used. Each gets a note for the
// operator or fails the import. parent is the variable that contains them, or "".
func (i *importer) accountFor(parent string, left variables) {
	for _, name := range slices.Sorted(maps.Keys(left)) {
		at := strings.TrimPrefix(parent+"/"+strings.ReplaceAll(name, "/", "_"), "/")
		r, _ := ruleFor(seapathRules, at)
		i.apply(r, fmt.Sprintf("%.120s", at), 0)
	}
}

// Names of SEAPATH's templates. The importer knows what they contain, and does not read them.
const standardTemplate = "guest.xml.j2"

var ssc600Templates = []string{"ssc600sw.xml.j2", "ssc600.xml.j2"}

// fromVariables imports one virtual machine from its inventory variables. general lists the variables that it shares
// with hosts that are not virtual machines.
func fromVariables(machine string, of variables, general map[string]bool, o Options) (Imported, error) {
	i := &importer{Options: o}
	g := &i.Guest
	i.name(machine)
	g.BudgetMs = cmp.Or(i.number("migration_downtime", of.take("migration_downtime")), o.BudgetMs)
	g.PreferredHost = value[string](i, "preferred_host", of.take("preferred_host"), "a name")
	i.uuid(value[string](i, "uuid", of.take("uuid"), "a UUID"))
	enable := of.take("enable")
	if i.yes("nostart", of.take("nostart")) || enable != nil && !i.yes("enable", enable) {
		g.Autostart = new(bool)
	}
	template := value[string](i, "vm_template", of.take("vm_template"), "a path")
	template = filepath.Base(cmp.Or(template, standardTemplate))
	switch {
	case template == standardTemplate:
		i.standardMachine(of)
	case slices.Contains(ssc600Templates, template):
		i.ssc600(of)
	default:
		return Imported{}, fmt.Errorf("vm_template: %.80s is not SEAPATH's %s or %s: deploy the machine once, "+
			"and import the output of `virsh dumpxml`", template, standardTemplate, ssc600Templates[0])
	}
	i.note("vm_template", "the hardware follows SEAPATH's stock %s: if you have changed the template, "+
		"import the output of `virsh dumpxml` instead", template)
	g.Disable = []string{config.VMPort, config.HPET, config.S3, config.S4} // as in all templates
	i.inventoryDisks(of)
	i.inventoryPorts(of)
	i.passthrough(of)
	i.portNames()
	for _, name := range slices.Sorted(maps.Keys(of)) {
		if _, found := ruleFor(seapathRules, name); !found && general[name] {
			const unused = "left out: a variable of a group with other hosts, which the template does not use"
			i.apply(report("", unused), name, 0)
			delete(of, name)
		}
	}
	i.accountFor("", of)
	return i.end()
}

// cpuset sets the number of vCPUs, and returns the host CPUs that the inventory names for them.
func (i *importer) cpuset(of variables) (cpus []int) {
	for _, cpu := range value[[]any](i, "cpuset", of.take("cpuset"), aList) {
		cpus = append(cpus, i.number("cpuset", cpu))
	}
	if i.Guest.VCPUs = len(cpus); len(cpus) == 0 {
		i.Guest.VCPUs = cmp.Or(i.number("nb_cpu", of.take("nb_cpu")), 1)
	}
	return cpus
}

// standardMachine imports the hardware of the template guest.xml.j2.
func (i *importer) standardMachine(of variables) {
	g := &i.Guest
	g.MemoryMiB = cmp.Or(i.number("memory", of.take("memory")), 2048)
	g.Firmware, g.Watchdog = config.FirmwareUEFI, "poweroff"
	cpus := i.cpuset(of)
	realtime, isolated := false, false
	for _, f := range value[[]any](i, "vm_features", of.take("vm_features"), aList) {
		switch f {
		case "secure-boot":
			g.Firmware = config.FirmwareUEFISecure
		case "rt":
			realtime = true
		case "isolated":
			isolated = true
		case "memballoon":
			i.note("vm_features", "memballoon is left out: the guest always has all of its memory")
		case "graphic-console":
			g.Display = true
		default:
			i.reject("vm_features", "%.80v is not supported", f)
		}
	}
	if i.yes("legacy_bios", of.take("legacy_bios")) {
		g.Firmware = config.FirmwareBIOS
	}
	if !isolated && len(cpus) > 0 {
		i.note("cpuset", "sets only the number of vCPUs, because the machine does not have the feature isolated")
		cpus = nil
	}
	switch {
	case realtime:
		i.cpuFlag("pmu=off")
		i.cpuFlag("+tsc-deadline")
		i.ownCPUs("vm_features", config.CPUsRealtime, cpus, i.number("rt_priority", of.take("rt_priority")))
	case isolated:
		i.ownCPUs("vm_features", config.CPUsDedicated, cpus, 0)
	}
	if !realtime && g.VCPUs > 1 {
		g.Topology.Sockets = g.VCPUs // libvirt's default
	}
}

// ssc600 imports the hardware of the template for ABB's SSC600 SW, whose inventory gives the memory in GiB.
func (i *importer) ssc600(of variables) {
	g := &i.Guest
	g.MemoryMiB = cmp.Or(i.number("memory", of.take("memory")), 6) * 1024
	g.HugePages, g.Firmware, g.Watchdog = "1G", config.FirmwareBIOS, "reset"
	cpus := i.cpuset(of)
	g.Topology = config.Topology{Sockets: 1, Cores: g.VCPUs}
	for _, flag := range []string{"kvm-pv-eoi=on", "pmu=off", "kvm-hint-dedicated=on", "kvm-poll-control=off",
		"kvm-pv-ipi=on"} {
		i.cpuFlag(flag)
	}
	i.ownCPUs("cpuset", config.CPUsRealtime, cpus, i.number("rt_priority", of.take("rt_priority")))
	i.note("vm_template", noPTPStatus)
	i.note("vm_template", "a serial port replaces the virtio console, and the guest sees QEMU's default CPU caches")
}

func (i *importer) inventoryDisks(of variables) {
	format := config.FormatQcow2
	if i.yes("disk_extract", of.take("disk_extract")) {
		format = config.FormatRaw
	}
	bus := cmp.Or(value[string](i, "disk_bus", of.take("disk_bus"), "virtio, sata or scsi"), config.BusVirtio)
	add := func(element string, v any) {
		path, is := v.(string)
		if !is || path == "" || strings.Contains(path, "{{") {
			i.reject(element, "%.80v: want the path of an image", v)
			return
		}
		if unpacked, is := strings.CutSuffix(path, ".gz"); is {
			i.note(element, "%s is read instead of the compressed file: unpack it with gunzip", filepath.Base(unpacked))
			path = unpacked
		}
		i.disk(config.Disk{Path: i.besidePlaybooks(path), Format: format, Bus: bus})
	}
	main := of.take("vm_disk")
	if main == nil {
		main = of.take("standalone_main_disk")
	} else if of.take("standalone_main_disk") != nil {
		i.note("standalone_main_disk", "left out: vm_disk names the image")
	}
	if main == nil {
		i.reject("vm_disk", "missing: there is nothing to boot from")
		return
	}
	add("vm_disk", main)
	more := of.take("additional_disk")
	if byDevice, is := more.(map[string]any); is {
		for _, device := range slices.Sorted(maps.Keys(byDevice)) {
			add("additional_disk "+device, byDevice[device])
		}
		return
	}
	for _, path := range value[[]any](i, "additional_disk", more, "a list of images") {
		add("additional_disk", path)
	}
}

// besidePlaybooks resolves a relative path as Ansible does, from the playbooks folder of the SEAPATH tree that
// contains the inventory. It returns path unchanged if no such file exists.
func (i *importer) besidePlaybooks(path string) string {
	for dir := i.Folder; !filepath.IsAbs(path) && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if found := i.findFile(filepath.Join(dir, "playbooks", path)); found != "" && i.findFile(path) == "" {
			return found
		}
	}
	return path
}

// entries calls read for each mapping in a list variable of the inventory. Keys that read has not used then get a note
// for the operator or fail the import.
func (i *importer) entries(of variables, name, want string, read func(variables)) {
	for _, one := range value[[]any](i, name, of.take(name), aList) {
		if entry := maps.Clone(value[map[string]any](i, name, one, want)); entry != nil {
			read(entry)
			i.accountFor(name, entry)
		}
	}
}

func (i *importer) passthrough(of variables) {
	i.entries(of, "pci_passthrough", "domain, bus, slot and function", func(at variables) {
		before := len(i.refused)
		part := func(name string) int { return i.number("pci_passthrough "+name, at.take(name)) }
		domain, bus, slot, function := part("domain"), part("bus"), part("slot"), part("function")
		if len(i.refused) == before { // after a parse error, the address could match the wrong device
			i.pciDevice("pci_passthrough", domain, bus, slot, function)
		}
	})
}

// inventoryPorts imports the guest's network ports, in the sequence in which SEAPATH's libvirt templates create them.
func (i *importer) inventoryPorts(of variables) {
	for _, kind := range []struct{ list, source string }{
		{"direct_interfaces", "source"}, {"bridges", "name"}, {"ovs", "ovs_port"}, {"sv_interfaces", "name"},
	} {
		i.entries(of, kind.list, kind.source+" and mac_address", func(p variables) {
			name := value[string](i, kind.list+" "+kind.source, p.take(kind.source), "a name")
			element := kind.list + " " + name
			mac := value[string](i, element, p.take("mac_address"), "a MAC address in quotes")
			port := config.Port{Network: i.network(element, name, false), MAC: strings.ToLower(mac), Model: config.ModelVirtio}
			vlan := variables(maps.Clone(value[map[string]any](i, element+" vlan", p.take("vlan"), "vlan_tag")))
			if vlan != nil {
				port.VLAN = i.number(element+" vlan_tag", vlan.take("vlan_tag"))
				i.accountFor(kind.list+"/vlan", vlan)
			}
			if kind.list != "bridges" || p["type"] == "openvswitch" && p.take("type") != nil {
				i.apply(report("", noOpenVSwitch), element, 0)
			}
			i.Guest.Ports = append(i.Guest.Ports, port)
		})
	}
}
