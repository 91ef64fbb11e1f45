package importer

import (
	"fmt"
	"slices"
	"strings"
)

// rule decides what happens to parts of an imported file that the importer has not used. They are either left out with
// a note for the operator, or they make the import fail.
type rule struct {
	// paths lists the patterns that the rule covers, with everything below them. In a pattern, a name that ends in *
	// matches every name with that prefix.
	paths   [][]string
	reason  string
	refuses bool
}

// report returns a rule that leaves the matching parts of a file out of the import, with a note for the operator. paths
// holds patterns separated by spaces.
func report(paths, reason string) rule {
	r := rule{reason: reason}
	for pattern := range strings.FieldsSeq(paths) {
		r.paths = append(r.paths, strings.Split(pattern, "/"))
	}
	return r
}

// forbid returns a rule that fails the import if the file has a part that matches one of the patterns in paths.
func forbid(paths, reason string) rule {
	r := report(paths, reason)
	r.refuses = true
	return r
}

// noEffect is the note for omitted parts of a file that concern only libvirt, Ansible or the guest's former host.
const noEffect = "left out, without an effect on the guest"

// unknown is the default rule. It fails the import for any part of the file that no other rule covers.
var unknown = forbid("", "not supported by this release: remove it if the guest does not need it")

// libvirtRules lists the rules for the parts of a libvirt domain that the importer does not use. The first match
// applies. A part makes the import fail if omitting it could keep the guest from starting, lose data, or let the guest
// reach a network that it must not reach.
var libvirtRules = []rule{
	forbid("maxMemory devices/memory",
		"memory cannot be added to a running guest: put all the memory that it needs into <memory>, and remove this"),
	forbid("vcpus", "CPUs cannot be added to a running guest: remove <vcpus>"),
	forbid("qemu:*", "custom QEMU arguments are not supported: remove them, and use the fields of a guest definition"),
	forbid("launchSecurity", "encrypted memory cannot be moved: remove <launchSecurity>"),
	forbid("os/acpi", "additional ACPI tables are not supported: remove them if no licence depends on them"),
	forbid("os/smbios",
		"the guest cannot see its host's SMBIOS, because it changes hosts: copy the strings to <sysinfo>, "+
			"and set the mode sysinfo"),
	forbid("sysinfo",
		"only SMBIOS strings of the BIOS, system, base board, chassis and OEM are supported: remove this"),
	forbid("devices/parallel", "parallel ports are not supported: remove the port"),
	forbid("devices/filesystem",
		"shared host folders tie a guest to its host: copy the files into the guest, or share them by NFS"),
	forbid("devices/shmem", "shared memory ties guests to one host: remove <shmem>"),
	forbid("devices/smartcard", "smart cards are not supported: remove them"),
	forbid("devices/vsock", "vsock is not supported: use a network port"),
	forbid("devices/channel", "only the guest agent's channel is supported: remove this channel"),
	forbid("devices/input/source", "input devices of the host tie a guest to that host: remove the device"),
	forbid("devices/tpm/backend/encryption", "an encrypted TPM state cannot be read: remove <encryption>, "+
		"and the guest gets a new TPM unless you provide the decrypted state"),
	forbid("devices/disk/encryption devices/disk/source/encryption",
		"the guest would see cipher text: decrypt the image with `qemu-img convert`, or encrypt inside the guest"),
	forbid("devices/disk/source/slices",
		"the guest would write at the wrong offset: copy the slice to an image of its own with `qemu-img convert`"),
	forbid("devices/disk/transient",
		"the guest's writes would be kept: remove <transient> if that is acceptable, or use <readonly/>"),
	forbid("devices/disk/shareable", "only one guest can write to a disk: remove <shareable>, or use <readonly/>"),
	forbid("devices/disk/backingStore devices/disk/source/dataStore devices/disk/mirror",
		"the disk consists of several files: merge them with `qemu-img convert -O qcow2`"),
	forbid("devices/disk/blockio/@logical_block_size", "only disks with sectors of 512 bytes are supported"),
	forbid("devices/interface/filterref devices/interface/port",
		"only source MAC addresses are filtered: filter the rest in the switch, and remove this"),
	forbid("devices/interface/vlan",
		"only one access VLAN on a virtual port is supported: remove <vlan>, "+
			"and tags pass unchanged if the bridge does not filter VLANs"),

	report("@id title description metadata resource seclabel perf on_lockfailure memory/@dumpCore "+
		"memoryBacking/source memoryBacking/access memoryBacking/allocation memoryBacking/discard "+
		"features/vmcoreinfo features/async-teardown features/tcg features/smm features/privnet "+
		"cpu/@check cpu/@match cpu/model/@fallback cpu/vendor "+
		"os/loader/@format os/nvram/@type os/nvram/@format os/nvram/@templateFormat "+
		"devices/emulator devices/lease devices/audio devices/redirfilter devices/*/alias devices/*/log "+
		"devices/disk/@snapshot devices/disk/source/@index devices/disk/source/@startupPolicy "+
		"devices/*/source/seclabel devices/disk/auth/secret devices/disk/source/auth/secret "+
		"devices/interface/@managed devices/interface/@trustGuestRxFilters devices/interface/target "+
		"devices/interface/mac/@type devices/interface/mac/@check devices/interface/source/@portid "+
		"devices/interface/source/@bridge devices/interface/source/@network devices/interface/source/@mode "+
		"devices/interface/backend "+
		"devices/hostdev/@managed devices/hostdev/driver devices/serial/source devices/console/source "+
		"devices/console/@tty devices/rng/* devices/panic/address "+
		"devices/tpm/backend/@persistent_state devices/tpm/backend/@debug", noEffect),
	report("genid", "left out: the guest has no generation ID"),
	report("iothreads iothreadids defaultiothread", "left out: QEMU's main thread serves the disks"),
	report("blkiotune throttlegroups devices/disk/iotune devices/disk/throttlefilters devices/interface/bandwidth",
		"left out: disks are not throttled, and ports only by max_frames_per_s"),
	report("memtune numatune memoryBacking/hugepages/page/@nodeset",
		"left out: the server's kernel decides where the guest's memory is"),
	report("memoryBacking/locked", "left out: the guest's memory is locked only with cpus: realtime"),
	report("currentMemory devices/memballoon", "left out: the guest always has all of its memory"),
	report("cputune/emulatorpin cputune/emulatorsched cputune/iothreadpin cputune/iothreadsched",
		"left out: QEMU's other threads run on the CPUs that guest_cpus leaves free"),
	report("cputune vcpu/@*", "left out: the vCPUs run on the server's guest_cpus, without quotas"),
	report("cpu/numa", "left out: the guest sees one NUMA cell"),
	report("cpu/* features/*", "left out: the guest gets QEMU's default, with which it can move between servers"),
	report("os/boot os/bootmenu os/bios devices/*/boot devices/*/rom",
		"left out: the firmware boots from the listed disks, with its default settings"),
	report("os/loader/@stateless", "left out: the guest's UEFI variables are kept"),
	report("os/@firmware os/firmware os/loader os/nvram", "left out: the servers' own firmware is used"),
	report("clock/timer", "left out: the timer has QEMU's default settings"),
	report("on_poweroff on_reboot on_crash devices/panic",
		"left out: a guest reboots when it asks to, and is restarted when it reports a panic by pvpanic"),
	report("devices/sound", "left out: sound is not supported"),
	report("devices/redirdev", "left out: USB redirection is not supported"),
	report("devices/iommu iommufd", "left out: the guest has no virtual IOMMU"),
	report("devices/pstore devices/nvram devices/crypto devices/hub", "left out: the guest does not get this device"),
	report("devices/*/acpi", "left out: the device has no ACPI index, so Linux names a port by its PCI address"),
	report("devices/*/address", "left out: the device gets the next free address"),
	report("devices/controller", "left out: the guest gets only the controllers that its devices need"),
	report("devices/serial devices/console",
		"left out: the guest has one serial port, which `bumpless guest console` shows"),
	report("devices/graphics devices/video devices/input",
		"left out: `bumpless guest screen` shows a VGA screen with a keyboard and a tablet"),
	report("devices/rng", "left out: the guest has one random number generator"),
	report("devices/disk/driver/* devices/disk/@model",
		"left out: disks bypass the host's cache, pass discards on, and report errors to the guest"),
	report("devices/disk/vendor devices/disk/product devices/disk/geometry devices/disk/blockio/* "+
		"devices/disk/target/*",
		"left out: the disk reports QEMU's default"),
	report("devices/interface/driver devices/interface/tune devices/interface/coalesce devices/interface/mtu",
		"left out: the port has one queue, QEMU's default offloads, and the MTU that the guest sets"),
	report("devices/interface/mac", "left out: a passed-through card keeps its own address"),
	report("devices/tpm/@model devices/tpm/backend/active_pcr_banks devices/tpm/backend/profile",
		"left out: the TPM has the CRB interface, and a new TPM has swtpm's default settings"),
}

// ruleFor returns the first rule that covers the XML path. If there is none, it returns the default rule (unknown) and
// false.
func ruleFor(rules []rule, at string) (_ rule, found bool) {
	names := strings.Split(at, "/")
	matches := func(pattern, name string) bool {
		prefix, wild := strings.CutSuffix(pattern, "*")
		return pattern == name || wild && strings.HasPrefix(name, prefix)
	}
	for _, r := range rules {
		for _, pattern := range r.paths {
			if len(pattern) <= len(names) && slices.EqualFunc(pattern, names[:len(pattern)], matches) {
				return r, true
			}
		}
	}
	return unknown, false
}

// apply handles an unused element of the imported file as the rule specifies: it adds a note for the operator, or fails
// the import. Elements that are left out for the same reason share one note.
func (i *importer) apply(r rule, element string, line int) {
	if r.refuses && line > 0 {
		element = fmt.Sprintf("%s (line %d)", element, line)
	}
	if r.refuses {
		i.reject(element, "%s", r.reason)
		return
	}
	n := slices.IndexFunc(i.Notes, func(n Note) bool { return n.Text == r.reason })
	if n < 0 {
		i.note(element, "%s", r.reason)
	} else if !slices.Contains(strings.Split(i.Notes[n].Element, ", "), element) {
		i.Notes[n].Element += ", " + element
	}
}

// account applies the rules to every XML node below n that the importer has not used. Each such node gets a note for
// the operator or fails the import.
func (i *importer) account(n *node) {
	for _, c := range n.children {
		if c.taken {
			i.account(c)
			continue
		}
		at := c.path()
		r, found := ruleFor(libvirtRules, at)
		if len(c.children) > 0 && (!found && hasRulesBelow(at) || found && !r.refuses && refusesBelow(c)) {
			i.account(c)
			continue
		}
		i.apply(r, c.element(), c.line)
	}
}

// refusesBelow reports whether any descendant of the XML node n matches a rule that fails the import.
func refusesBelow(n *node) bool {
	return slices.ContainsFunc(n.children, func(c *node) bool {
		r, _ := ruleFor(libvirtRules, c.path())
		return r.refuses || refusesBelow(c)
	})
}

// hasRulesBelow reports whether any rule has a pattern that starts with the given XML path.
func hasRulesBelow(at string) bool {
	names := strings.Split(at, "/")
	return slices.ContainsFunc(libvirtRules, func(r rule) bool {
		return slices.ContainsFunc(r.paths, func(pattern []string) bool {
			return len(pattern) > len(names) && slices.Equal(pattern[:len(names)], names)
		})
	})
}
