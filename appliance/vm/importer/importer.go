package importer

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"bumpless/appliance/config"
)

// Options of an import.
type Options struct {
	Site config.Site
	// BudgetMs of a guest whose file has none.
	BudgetMs int
	// Networks of the site by the bridges and networks of the file, beside what the site file
	// says of the servers' bridges.
	Networks map[string]string
	// PreferredHost of the guests; "" for none.
	PreferredHost string
	// Disks is config.DiskShared or config.DiskLocal; "" where the images' file systems tell.
	Disks string
}

// Imported is a guest, and what became of those parts of the file that it could not take as
// they were.
type Imported struct {
	Guest config.Guest
	Notes []Note
}

// Note says what was done with an element of the file.
type Note struct {
	Element string `json:"element"`
	Text    string `json:"text"`
}

func (n Note) String() string { return n.Element + ": " + n.Text }

// What a guest does not bring along.
const (
	newVariables = "the guest begins with new UEFI variables: if its system is not found, choose it once in the firmware's menu, or install its loader as EFI/BOOT/BOOTX64.EFI"
	newTPM       = "a new TPM 2.0: what the old one has sealed asks for its recovery key, as BitLocker does"
)

// importer collects notes, and what is refused.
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

// ownCPUs for the guest, config.CPUsDedicated or CPUsRealtime, where each server has enough for it.
func (i *importer) ownCPUs(element, cpus string) {
	for _, h := range i.Site.Hosts {
		if h.Role == config.Server && len(h.GuestCPUs) < i.Guest.VCPUs {
			i.note(element, "left out: host %s has no %d CPUs for guests alone; name them in hosts[].guest_cpus, then say `cpus: %s`", h.Name, i.Guest.VCPUs, cpus)
			return
		}
	}
	i.Guest.CPUs = cpus
}

var notInNames = regexp.MustCompile(`[^a-z0-9]+`)

// name makes one that a guest can have.
func (i *importer) name(given string) {
	fit := strings.Trim(notInNames.ReplaceAllString(strings.ToLower(given), "-"), "-")
	fit = strings.TrimRight(fit[:min(len(fit), 32)], "-")
	if fit == "" {
		i.reject("name", "%.60q has no letter or digit: a guest needs a name", given)
	}
	if i.Guest.Name = fit; fit != given {
		i.note("name", "%q in the place of %q: names have a-z, 0-9 and -", fit, given)
	}
}

// network of the site that a bridge or network of the file stands for.
func (i *importer) network(element, given string) string {
	if n, said := i.Networks[given]; said {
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
	i.reject(element, "%q is no bridge and no network of the site: say --network %s=station for the station bus, or name its bridge in hosts[].networks of the site file", given, given)
	return ""
}

// port on a network of the site.
func (i *importer) port(mac, network, model string, vlan int) {
	i.Guest.Ports = append(i.Guest.Ports, config.Port{Network: network, MAC: strings.ToLower(mac), VLAN: vlan, Model: model})
}

// disk adds one, with the kind that its file system tells.
func (i *importer) disk(d config.Disk) {
	if d.Kind == "" {
		kind, size, err := imageKind(d.Path, d.Format, i.Disks)
		if err != nil {
			i.reject("disk "+d.Path, "%v", err)
			return
		}
		d.Kind, d.SizeMiB = kind, size
		if kind == config.DiskLocal && i.Disks == "" {
			i.note("disk "+d.Path, "it lies on this host alone: each server gets an image of its own, and the content goes along with a move")
		}
	}
	i.Guest.Disks = append(i.Guest.Disks, d)
}

// pciDevice of the host that the file was made on: the site has a name for it.
func (i *importer) pciDevice(element string, domain, bus, slot, function uint) (device string) {
	address := fmt.Sprintf("%04x:%02x:%02x.%x", domain, bus, slot, function)
	for _, h := range i.Site.Hosts {
		for name, at := range h.Devices {
			if at == address {
				i.Guest.Devices = append(i.Guest.Devices, name)
				i.note(element, "%s, the device %s of host %s: the guest cannot move while it runs, unless a port stands in for it", name, address, h.Name)
				return name
			}
		}
	}
	i.reject(element, "%s is no device of the site: name it in hosts[].devices of the site file, on each server that has one like it", address)
	return ""
}
