package importer

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"bumpless/appliance/config"
	"bumpless/appliance/host/input"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
)

// Options controls an import.
type Options struct {
	Site config.Site
	// BudgetMs is the downtime budget for a guest whose file does not set one.
	BudgetMs int
	// Networks maps bridge and network names in the file to networks of the site. It takes precedence over the
	// bridges that the configuration lists for the servers.
	Networks map[string]string
	// PreferredHost is the preferred host of the imported guests, or "" for none.
	PreferredHost string
	// Disks is config.DiskShared or config.DiskLocal, or "" to detect the kind from each image's file system.
	Disks string
	// Files holds the disk images and the other files that the imported file names. Nothing else is read.
	Files input.Files
	// Folder is the absolute path of the imported file's directory.
	Folder string
	// OnServer is true if this machine is a host of the site, so that its paths and file systems are the site's.
	OnServer bool
	// Publishes reports whether the named guest is known to publish streams on the station bus. It may be nil.
	Publishes func(guest string) bool
}

// Imported is an imported guest, with notes on the parts of the file that were changed or omitted.
type Imported struct {
	Guest config.Guest
	Notes []Note
	// Copies lists the disks whose content is on this machine, and not yet on the servers.
	Copies []Copy
	// Firmware holds the guest's UEFI variables and TPM state, as far as they were found.
	Firmware firmware.State
}

// Note explains to the operator how an element of the file was handled.
type Note struct {
	Element string `json:"element"`
	Text    string `json:"text"`
}

func (n Note) String() string { return n.Element + ": " + n.Text }

// Notes for the operator, for when a guest is imported without its UEFI variables or its TPM state.
const (
	newVariables = "the guest starts with new UEFI variables: if its operating system is not found, " +
		"select it once in the firmware's menu, or install its loader as EFI/BOOT/BOOTX64.EFI"
	newTPM = "the guest gets a new TPM 2.0: data sealed by the old TPM, such as a BitLocker volume, " +
		"will need its recovery key"
)

// importer builds one guest definition and collects the notes and errors.
type importer struct {
	Options
	Imported
	refused []error
}

func (i *importer) note(element, format string, args ...any) {
	i.Notes = append(i.Notes, Note{element, fmt.Sprintf(format, args...)})
}

func (i *importer) reject(element, format string, args ...any) {
	i.refused = append(i.refused, fmt.Errorf("%s: %s", element, fmt.Sprintf(format, args...)))
}

func (i *importer) end() (Imported, error) {
	i.Guest.PreferredHost = cmp.Or(i.PreferredHost, i.Guest.PreferredHost)
	if err := errors.Join(i.refused...); err != nil {
		return i.Imported, err
	}
	return i.Imported, nil
}

// portNames adds a note for each port without a fixed PCI address, because the guest's network configuration may
// refer to the name that the port had before.
func (i *importer) portNames() {
	g := i.Guest
	machine := cmp.Or(g.Machine, config.DefaultMachine)
	addresses := slices.Collect(maps.Values(g.DeviceAddresses))
	for _, p := range g.Ports {
		addresses = append(addresses, p.PCIAddress)
	}
	for _, d := range g.Disks {
		addresses = append(addresses, d.PCIAddress)
	}
	var fixed []vm.PCIAddress
	for _, address := range addresses {
		if bus, slot, err := config.ParsePCIAddress(machine, address); err == nil {
			fixed = append(fixed, vm.PCIAddress{Bus: bus, Slot: slot})
		}
	}
	n := 0
	for _, p := range g.Ports {
		if p.PCIAddress != "" {
			continue
		}
		if g.OS == config.Windows {
			i.note("interface "+p.MAC, "Windows may see a new network card: enter any static address again")
		} else {
			i.note("interface "+p.MAC, "Linux will name this port %s: if the guest expects another name, "+
				"set its pci_address", vm.PortName(machine, fixed, n))
		}
		n++
	}
}

// ownCPUs gives each vCPU its own host CPU, in the mode cpus (config.CPUsDedicated or CPUsRealtime), if every server
// reserves enough CPUs for guests. Otherwise it adds a note for the operator. preferred lists the host CPUs that the
// vCPUs should use. priority is their real-time priority, or 0.
func (i *importer) ownCPUs(element, cpus string, preferred []int, priority int) {
	g := &i.Guest
	for _, h := range i.Site.Hosts {
		if h.Role == config.Server && len(h.GuestCPUs) < g.VCPUs {
			i.note(element,
				"left out, so the guest shares its CPUs and may miss its deadlines: host %s does not reserve %d CPUs "+
					"for guests; add them to hosts[].guest_cpus, then import again or set `cpus: %s`",
				h.Name, g.VCPUs, cpus)
			return
		}
	}
	g.CPUs, g.RealtimePriority = cpus, priority
	if len(slices.Compact(slices.Sorted(slices.Values(preferred)))) != g.VCPUs {
		i.note(element, "each vCPU gets a CPU of its own from the server's guest_cpus")
		return
	}
	g.PreferredCPUs = preferred
	for _, h := range i.Site.Hosts {
		reserved := !slices.ContainsFunc(preferred, func(cpu int) bool { return !slices.Contains(h.GuestCPUs, cpu) })
		if h.Role == config.Server && !reserved {
			i.note(element, "host %s does not have all of %v in guest_cpus, so it uses others", h.Name, preferred)
		}
	}
}

// cpuFlag appends an option to the guest's CPU model.
func (i *importer) cpuFlag(option string) {
	i.Guest.CPU = cmp.Or(i.Guest.CPU, i.Site.DefaultCPU()) + "," + option
}

func (i *importer) disable(function string) { i.Guest.Disable = append(i.Guest.Disable, function) }

// uuid sets the guest's UUID, unless given is empty. libvirt also accepts a UUID without hyphens.
func (i *importer) uuid(given string) {
	switch s := strings.ToLower(strings.ReplaceAll(given, "-", "")); {
	case given == "":
	case len(s) != 32:
		i.reject("uuid", "%.60q: want 32 hexadecimal digits", given)
	default:
		i.Guest.UUID = strings.Join([]string{s[:8], s[8:12], s[12:16], s[16:20], s[20:]}, "-")
	}
}

var notInNames = regexp.MustCompile(`[^a-z0-9]+`)

// name converts the given name to a valid guest name and sets it.
func (i *importer) name(given string) {
	fit := strings.Trim(notInNames.ReplaceAllString(strings.ToLower(given), "-"), "-")
	fit = strings.TrimRight(fit[:min(len(fit), 32)], "-")
	if fit == "" {
		i.reject("name", "%.60q has no letter or digit: a guest needs a name", given)
	}
	if i.Guest.Name = fit; fit != given {
		i.note("name", "%q replaces %q: names may contain only a-z, 0-9 and -", fit, given)
	}
}

// network returns the site's network for a bridge or network named in the file, or rejects the element. solePort is
// true for a guest's only port.
func (i *importer) network(element, given string, solePort bool) string {
	if n, mapped := i.Networks[given]; mapped {
		return n
	}
	for _, h := range i.Site.Hosts {
		if given == h.BusBridge && given != "" {
			return config.StationNetwork
		}
		for name, bridge := range h.Networks {
			if given == bridge || given == name {
				return name
			}
		}
	}
	if solePort && i.Publishes != nil && i.Publishes(i.Guest.Name) {
		i.note(element, "it is connected to the station bus instead of %q, because the guest publishes through it", given)
		return config.StationNetwork
	}
	i.reject(element,
		"%q is not a bridge or network of the site: pass --network %s=station for the station bus, "+
			"or add the bridge to hosts[].networks in the configuration", given, given)
	return ""
}

// pciDevice adds the PCI device at the given address to the guest, and returns its name in the configuration.
func (i *importer) pciDevice(element string, domain, bus, slot, function int) (device string) {
	address := fmt.Sprintf("%04x:%02x:%02x.%x", domain, bus, slot, function)
	for _, h := range i.Site.Hosts {
		for name, at := range h.Devices {
			if at == address {
				i.Guest.Devices = append(i.Guest.Devices, name)
				i.note(element,
					"%s, the device %s of host %s: the guest cannot move while it runs", name, address, h.Name)
				return name
			}
		}
	}
	i.reject(element,
		"%s is not a device of the site: add it to hosts[].devices in the configuration, "+
			"for each server that has such a device", address)
	return ""
}
