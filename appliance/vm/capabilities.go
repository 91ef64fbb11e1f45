//go:build linux

package vm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"bumpless/appliance/host/hostmem"
)

// Capabilities describes what a host can run. Before a move, the capabilities of both hosts are compared, so that an
// impossible move is rejected before any data is sent.
type Capabilities struct {
	// QEMUVersion is the version of the QEMU binary that new instances start with. It is "" on a Xen host.
	QEMUVersion string `json:"qemu_version"`
	XenVersion  string `json:"xen_version,omitempty"`
	// SwitchoverMs is the expected blackout of a Xen move in ms, excluding the transfer of memory pages. It is
	// estimated from how fast Xen's tool xl runs on this host; see DevicesMs.
	SwitchoverMs int      `json:"switchover_ms,omitempty"`
	Machines     []string `json:"machines"`
	// GuestVersions maps each guest to the version of its running QEMU process, which a package update does not
	// change. The version is "" if QEMU did not answer.
	GuestVersions map[string]string `json:"guest_versions"`
	CPUs          CPUs              `json:"cpus"`
	// FreeMiB is the kernel's estimate of the host's available memory. PromisedMiB is the part of it that is
	// reserved for instances that have not yet allocated all their memory.
	FreeMiB     int `json:"free_mib"`
	PromisedMiB int `json:"promised_mib,omitempty"`
	// FreeHugeMiB is the free huge-page memory in MiB, by page size.
	FreeHugeMiB map[hostmem.HugePages]int `json:"free_huge_mib,omitempty"`
}

// OverheadMiB is the memory that a QEMU process needs in addition to the guest's RAM.
const OverheadMiB = 64

// NeedMiB returns the host memory that the running guest needs, excluding huge pages.
func (s Spec) NeedMiB() int {
	if s.HugePages != "" {
		return OverheadMiB
	}
	return s.MemoryMiB + OverheadMiB
}

// MoveMiB returns the memory that the guest's migrators need apart from their caches. It is an upper bound
// for both together, and therefore for each.
func (s Spec) MoveMiB() int { return (3*s.MemoryMiB + 99) / 100 }

// StandbyCacheMiB is the largest page cache of a standby, which lives for long and mostly sends the same few pages.
const StandbyCacheMiB = 64

// CacheMiB returns the size of the page cache for a migrator of the guest on this host. guests is the number
// of the site's guests. Each has at most one migrator here, so all caches together take at most half of the
// memory that is free.
func (a Capabilities) CacheMiB(s Spec, guests int, standby bool) int {
	mib := min(s.DeltaCacheMiB, a.SpareMiB(s, guests))
	if standby {
		return min(mib, StandbyCacheMiB)
	}
	return mib
}

// SpareMiB returns the part of the free memory that a migrator of the guest may use for caching.
func (a Capabilities) SpareMiB(s Spec, guests int) int {
	if a.XenVersion != "" {
		return s.MemoryMiB // FreeMiB is Xen's memory, but the process runs in dom0
	}
	return max(0, a.FreeMiB-a.PromisedMiB-s.MoveMiB()) / (2 * max(1, guests))
}

// CheckIncoming returns an error if a guest that runs under QEMU sourceVersion cannot move to this host.
func (a Capabilities) CheckIncoming(s Spec, sourceVersion string) error {
	if err := a.CheckMachine(s.Machine, sourceVersion); err != nil {
		return fmt.Errorf("guest %s: %w", s.Name, err)
	}
	return a.CheckRoom(s)
}

// CheckMachine returns an error unless the machine type is the same virtual hardware on this host as under QEMU
// sourceVersion, which is "" for a guest that does not run. QEMU promises that for a type with a version, such as
// pc-q35-10.0. If the destination still cannot load the guest, the move is rolled back before COMMIT.
func (a Capabilities) CheckMachine(machine, sourceVersion string) error {
	_, version := machineVersion(machine)
	switch {
	case a.XenVersion == "" && !slices.Contains(a.Machines, machine):
		return fmt.Errorf("QEMU %s on this host has no machine type %s", a.QEMUVersion, machine)
	case version == 0 && sourceVersion != "" && sourceVersion != a.QEMUVersion:
		return fmt.Errorf("machine type %s has no version, so its hardware may differ between QEMU %s and %s: "+
			"set a type such as pc-q35-10.0 in the guest's definition, and restart the guest",
			machine, sourceVersion, a.QEMUVersion)
	}
	return nil
}

// CheckRoom returns an error if this host has too little free memory to receive the guest.
func (a Capabilities) CheckRoom(s Spec) error {
	switch {
	case a.XenVersion != "" && a.FreeMiB < s.MemoryMiB:
		return fmt.Errorf("guest %s needs %d MiB, and Xen has %d MiB free here: stop or move another guest", s.Name,
			s.MemoryMiB, a.FreeMiB)
	case a.XenVersion != "":
		return nil
	case s.HugePages != "" && a.FreeHugeMiB[s.HugePages] < s.MemoryMiB:
		return fmt.Errorf(
			"guest %s needs %d MiB of huge pages of %s, %d MiB are free here: reserve more, or move another guest",
			s.Name, s.MemoryMiB, s.HugePages, a.FreeHugeMiB[s.HugePages])
	case a.FreeMiB-a.PromisedMiB < s.NeedMiB()+s.MoveMiB():
		return fmt.Errorf("guest %s needs %d MiB, including the migration process; %d MiB are free here, "+
			"of which %d MiB are reserved for other guests: stop or move another guest",
			s.Name, s.NeedMiB()+s.MoveMiB(), a.FreeMiB, a.PromisedMiB)
	}
	return nil
}

// LacksMachine returns an error if this host's QEMU does not support the machine type. The error suggests the
// closest supported version. QEMU releases drop machine types after about six years.
func (a Capabilities) LacksMachine(machine string) error {
	if slices.Contains(a.Machines, machine) {
		return nil
	}
	text := fmt.Sprintf("QEMU %s has no machine type %s", a.QEMUVersion, machine)
	family, wanted := machineVersion(machine)
	best, distance := "", 0
	for _, m := range a.Machines {
		f, version := machineVersion(m)
		if d := max(version-wanted, wanted-version); f == family && version > 0 && (best == "" || d < distance) {
			best, distance = m, d
		}
	}
	if best == "" {
		return fmt.Errorf("%s", text)
	}
	return fmt.Errorf("%s: set machine to %s in the guest's definition", text, best)
}

// machineVersion splits a machine type into its family and a comparable version, for example pc-q35-10.1 into
// pc-q35 and 10001. The version is 0 for an unversioned type.
func machineVersion(machine string) (family string, version int) {
	at := strings.LastIndexByte(machine, '-')
	major, minor, dotted := strings.Cut(machine[at+1:], ".")
	a, err := strconv.Atoi(major)
	b, err2 := strconv.Atoi(minor)
	if at < 0 || !dotted || err != nil || err2 != nil {
		return machine, 0
	}
	return machine[:at], a*1000 + b
}

// Version returns the version of the QEMU process that runs the guest on this host, or "" under Xen.
func (a Capabilities) Version(guest string) (string, error) {
	if a.XenVersion != "" {
		return "", nil
	}
	if v := a.GuestVersions[guest]; v != "" {
		return v, nil
	}
	return "", fmt.Errorf("the QEMU process of guest %s did not report its version: "+
		"the guest may not be running there, or QEMU is not responding; check `bumpless guest list`", guest)
}
