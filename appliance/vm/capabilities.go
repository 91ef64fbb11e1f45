package vm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"bumpless/appliance/host/hostmem"
	"bumpless/appliance/vm/compat"
)

// Capabilities of a host, for admission of a move: what differs is refused before
// anything is sent.
type Capabilities struct {
	// QEMUVersion of the binary, which the next guest is started with; "" on a host that runs Xen.
	QEMUVersion string `json:"qemu_version"`
	XenVersion  string `json:"xen_version,omitempty"`
	// SwitchoverMs under Xen is what the stop of a move is expected to take beside the guest's
	// pages, by how quick xl is on this host; see DevicesMs.
	SwitchoverMs int      `json:"switchover_ms,omitempty"`
	Machines     []string `json:"machines"`
	// GuestVersions is, by guest, the version of the QEMU that it runs under, which an update
	// of the package leaves as it is; "" where QEMU did not answer. nil from a daemon
	// of an earlier release.
	GuestVersions map[string]string `json:"guest_versions"`
	// Tested are the records of moves between QEMU's point releases that this host knows.
	Tested []compat.Record `json:"tested,omitempty"`
	CPUs   CPUs            `json:"cpus"`
	// FreeMiB of the host's memory, as the kernel estimates it. PromisedMiB of that
	// belong to copies that have not touched all of theirs.
	FreeMiB     int `json:"free_mib"`
	PromisedMiB int `json:"promised_mib,omitempty"`
	// FreeHugeMiB are free huge pages, by their size.
	FreeHugeMiB map[hostmem.HugePages]int `json:"free_huge_mib,omitempty"`
}

// overheadMiB that QEMU needs beside the guest's RAM.
const OverheadMiB = 64

// NeedMiB is what a host has to have for the guest while it runs there, beside huge pages.
func (s Spec) NeedMiB() int {
	if s.HugePages != "" {
		return OverheadMiB
	}
	return s.MemoryMiB + OverheadMiB
}

// CheckOutgoing says why the guest cannot leave this host, or nil. What was promised does
// not count: to leave makes room.
func (a Capabilities) CheckOutgoing(s Spec) error {
	if need := s.DeltaCacheMiB; a.XenVersion == "" && a.FreeMiB < need { // of Xen's free memory dom0 has nothing
		return fmt.Errorf("the gateway that moves guest %s away needs %d MiB, %d MiB are free: stop or move a smaller guest first", s.Name, need, a.FreeMiB)
	}
	return nil
}

// CheckIncoming says why a guest that runs under QEMU sourceVersion cannot come here, or nil. tested
// are the source's records of moves between point releases, beside those that are known here.
func (a Capabilities) CheckIncoming(s Spec, sourceVersion string, tested []compat.Record) error {
	switch {
	case a.XenVersion == "" && !slices.Contains(a.Machines, s.Machine):
		return fmt.Errorf("QEMU %s here has no machine type %s, which guest %s needs", a.QEMUVersion, s.Machine, s.Name)
	case sourceVersion != "" && sourceVersion != a.QEMUVersion:
		if err := a.checkVersion(s, sourceVersion, tested); err != nil {
			return err
		}
	}
	return a.checkRoom(s)
}

// checkRoom says why the guest has no room here, or nil.
func (a Capabilities) checkRoom(s Spec) error {
	switch {
	case a.XenVersion != "" && a.FreeMiB < s.MemoryMiB:
		return fmt.Errorf("guest %s needs %d MiB, and Xen has %d MiB free here: stop or move another guest", s.Name, s.MemoryMiB, a.FreeMiB)
	case a.XenVersion != "":
		return nil
	case s.HugePages != "" && a.FreeHugeMiB[s.HugePages] < s.MemoryMiB:
		return fmt.Errorf("guest %s needs %d MiB of huge pages of %s, %d MiB are free here: set more aside, or move another guest", s.Name, s.MemoryMiB, s.HugePages, a.FreeHugeMiB[s.HugePages])
	case a.FreeMiB-a.PromisedMiB < s.NeedMiB()+s.DeltaCacheMiB:
		return fmt.Errorf("guest %s needs %d MiB, its move's gateway included; %d MiB are free here, of which the guests that are here may still take %d MiB: stop or move another guest",
			s.Name, s.NeedMiB()+s.DeltaCacheMiB, a.FreeMiB, a.PromisedMiB)
	}
	return nil
}

// LacksMachine says that this QEMU does not have a machine type, and the nearest that it has; nil
// when it has it. Releases of QEMU drop those that are older than some six years.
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
	return fmt.Errorf("%s: say %s in the guest's file", text, best)
}

// machineVersion of pc-q35-10.1 is pc-q35 and 10001; 0 for a type without one.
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

// Version of the QEMU that a guest of this host runs under. A daemon of an earlier
// release says that of its binary only.
func (a Capabilities) Version(guest string) (string, error) {
	if a.GuestVersions == nil {
		return a.QEMUVersion, nil
	}
	if v := a.GuestVersions[guest]; v != "" {
		return v, nil
	}
	return "", fmt.Errorf("QEMU of guest %s does not say its version: is the guest there, and does its monitor answer? see `bumpless guests`", guest)
}

// checkVersion says why a running guest cannot come here from another version of QEMU, or nil: a
// move to another point release is one that was tested.
func (a Capabilities) checkVersion(s Spec, from string, tested []compat.Record) error {
	differ := fmt.Sprintf("guest %s runs under QEMU %s, here is %s", s.Name, from, a.QEMUVersion)
	if !compat.Comparable(from, a.QEMUVersion) || !compat.Versioned(s.Machine) {
		return fmt.Errorf("%s: update the older host first, or start the guest anew where its host was updated under it", differ)
	}
	p := compat.Pair{From: from, To: a.QEMUVersion, Machine: s.Machine, Accel: s.Accel}
	test, tried := compat.Newest(slices.Concat(a.Tested, tested), p)
	switch {
	case !tried:
		return fmt.Errorf("%s, and this move was never tested: `%s` on one of the two hosts tries it with the other one's QEMU, and allows it if all goes well", differ, compat.Command(s.Machine))
	case test.Failed != "":
		return fmt.Errorf("%s, and this move has failed when it was tested (%s): install the same version on both hosts", differ, test.Failed)
	}
	return nil
}
