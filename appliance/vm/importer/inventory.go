package importer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"bumpless/appliance/config"
)

// variables sets how each VM variable of a SEAPATH inventory is handled. The meanings come from SEAPATH's template
// guest.xml.j2. Unlisted variables are rejected, except Ansible's own (ansible_*).
var variables = map[string]handling{
	"vm_template":          dropped("left out: the definition replaces the template"),
	"vm_disk":              taken,
	"memory":               taken,
	"nb_cpu":               taken,
	"cpuset":               taken,
	"bridges":              taken,
	"vm_features":          taken,
	"additional_disk":      taken,
	"migration_downtime":   taken,
	"preferred_host":       taken,
	"legacy_bios":          taken,
	"standalone_main_disk": taken,
	"description":          noEffect,
	"wait_for_connection":  noEffect,
	"uuid":                 noEffect,
	"force":                noEffect,
	"enable":               noEffect,
	"disk_extract":         taken,
	"live_migration":       noEffect,
	"migration_user":       noEffect,
	"pinned_host": refused(
		"pinning a guest to one server is not supported: set preferred_host, and the guest starts there when possible"),
	"emulatorpin": dropped("left out: QEMU's other threads run on the CPUs that guest_cpus leaves free"),
	"rt_priority": dropped(
		"left out: a realtime guest has the lowest real-time priority, above all other work"),
	"pci_passthrough": taken,
	"sriov": refused("virtual functions tie a guest to its host, " +
		"and this release starts no such guest: use a bridge on the process bus"),
	"ovs":               refused("ports of Open vSwitch are not supported: use a Linux bridge"),
	"dpdk":              refused("DPDK is not supported: use a Linux bridge"),
	"direct_interfaces": refused("macvtap is not supported: put the interface into a bridge"),
}

// IsInventory reports whether a YAML file is an Ansible inventory with virtual machines.
func IsInventory(name string, text []byte) bool {
	tree, err := config.ReadTree(name, text)
	return err == nil && machinesOf(tree) != nil
}

// machinesOf returns the hosts of the inventory's group VMs, which may be nested under "all" or "children".
func machinesOf(tree map[string]any) map[string]any {
	if group, is := tree["VMs"].(map[string]any); is {
		hosts, _ := group["hosts"].(map[string]any)
		return hosts
	}
	for _, key := range []string{"all", "children"} {
		if below, is := tree[key].(map[string]any); is {
			if found := machinesOf(below); found != nil {
				return found
			}
		}
	}
	return nil
}

// FromInventory imports the virtual machines of a SEAPATH inventory. If only is not empty, it imports just that
// machine.
func FromInventory(name string, text []byte, only string, o Options) ([]Imported, error) {
	tree, err := config.ReadTree(name, text)
	if err != nil {
		return nil, err
	}
	machines := machinesOf(tree)
	if machines == nil {
		return nil, fmt.Errorf("%s has no group VMs with hosts", name)
	}
	var list []Imported
	for _, machine := range slices.Sorted(maps.Keys(machines)) {
		if only != "" && only != machine {
			continue
		}
		of, _ := machines[machine].(map[string]any)
		one, err := fromVariables(machine, of, o)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", machine, err)
		}
		list = append(list, one)
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%s has no virtual machine %q, only %s", name, only,
			strings.Join(slices.Sorted(maps.Keys(machines)), ", "))
	}
	return list, nil
}

func fromVariables(machine string, of map[string]any, o Options) (Imported, error) {
	i := &importer{Options: o}
	i.name(machine)
	for _, variable := range slices.Sorted(maps.Keys(of)) {
		switch how, known := variables[variable]; {
		case strings.HasPrefix(variable, "ansible_"):
		case !known:
			i.reject(variable, "not supported by this release: remove it if the guest does not need it")
		case how.refused:
			i.reject(variable, "%s", how.reason)
		case how != taken && how != noEffect:
			i.note(variable, "%s", how.reason)
		}
	}
	g := &i.Guest
	g.BudgetMs = cmp.Or(i.number("migration_downtime", of["migration_downtime"]), o.BudgetMs)
	g.PreferredHost = value[string](i, "preferred_host", of["preferred_host"], "a name")
	g.Watchdog = "poweroff" // as in SEAPATH's template
	i.inventorySize(of)
	i.features(of)
	i.inventoryDisks(of)
	i.bridges(of)
	i.passthrough(of)
	return i.end()
}

func (i *importer) inventorySize(of map[string]any) {
	i.Guest.MemoryMiB = cmp.Or(i.number("memory", of["memory"]), 2048)
	if i.Guest.MemoryMiB < 64 { // the template of ABB's SSC600 SW counts in GiB
		i.note("memory", "read as %d GiB", i.Guest.MemoryMiB)
		i.Guest.MemoryMiB *= 1024
	}
	i.Guest.VCPUs = cmp.Or(i.number("nb_cpu", of["nb_cpu"]), 1)
	if set := value[[]any](i, "cpuset", of["cpuset"], aList); len(set) > 0 {
		i.Guest.VCPUs = len(set)
		i.note("cpuset",
			"%d vCPUs; they run on the server's guest_cpus: add %v to that field in the configuration", len(set), set)
	}
}

func (i *importer) features(of map[string]any) {
	i.Guest.Firmware = config.FirmwareUEFI
	if i.yes("legacy_bios", of["legacy_bios"]) {
		i.Guest.Firmware = config.FirmwareBIOS
	}
	for _, f := range value[[]any](i, "vm_features", of["vm_features"], aList) {
		switch f {
		case "secure-boot":
			i.Guest.Firmware = config.FirmwareUEFISecure
		case "rt":
			i.ownCPUs("vm_features", config.CPUsRealtime)
		case "isolated":
			if i.Guest.CPUs == "" {
				i.ownCPUs("vm_features", config.CPUsDedicated)
			}
		case "memballoon":
			i.note("vm_features", "memballoon: left out, a guest keeps all of its memory")
		case "graphic-console":
			i.Guest.Display = true
		default:
			i.reject("vm_features", "%v is not supported", f)
		}
	}
}

func (i *importer) inventoryDisks(of map[string]any) {
	format := config.FormatQcow2
	if i.yes("disk_extract", of["disk_extract"]) {
		format = config.FormatRaw
	}
	add := func(element string, v any) {
		path, is := v.(string)
		if !is || strings.Contains(path, "{{") {
			i.reject(element, "%v: want the path of an image", v)
			return
		}
		i.disk(config.Disk{Path: path, Format: format, Bus: config.BusVirtio})
	}
	if of["vm_disk"] == nil && of["standalone_main_disk"] == nil {
		i.reject("vm_disk", "missing: there is nothing to boot from")
		return
	}
	add("vm_disk", cmp.Or(of["vm_disk"], of["standalone_main_disk"]))
	more := value[map[string]any](i, "additional_disk", of["additional_disk"], "images by their devices")
	for _, device := range slices.Sorted(maps.Keys(more)) {
		add("additional_disk "+device, more[device])
	}
}

func (i *importer) passthrough(of map[string]any) {
	for _, one := range value[[]any](i, "pci_passthrough", of["pci_passthrough"], aList) {
		before := len(i.refused)
		at := value[map[string]any](i, "pci_passthrough", one, "domain, bus, slot and function")
		part := func(name string) uint { return uint(i.number("pci_passthrough "+name, at[name])) }
		domain, bus, slot, function := part("domain"), part("bus"), part("slot"), part("function")
		if len(i.refused) == before { // after a parse error, the address could match the wrong device
			i.pciDevice("pci_passthrough", domain, bus, slot, function)
		}
	}
}

func (i *importer) bridges(of map[string]any) {
	list := value[[]any](i, "bridges", of["bridges"], aList)
	for _, b := range list {
		bridge := value[map[string]any](i, "bridges", b, "name and mac_address")
		name := value[string](i, "bridges name", bridge["name"], "a name")
		mac := value[string](i, "bridge "+name, bridge["mac_address"], "a MAC address in quotes")
		element := "bridge " + name
		vlan := 0
		if given := bridge["vlan"]; given != nil {
			vlan = i.number(element+" vlan_tag",
				value[map[string]any](i, element+" vlan", given, "vlan_tag")["vlan_tag"])
		}
		if network := i.network(element, name); network != "" {
			i.port(mac, network, config.ModelVirtio, vlan)
			i.portName(element, nil)
		}
	}
	if len(list) == 0 {
		i.Guest.Ports = []config.Port{}
	}
}
