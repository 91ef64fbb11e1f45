//go:build linux

package vm

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"bumpless/appliance/host/passthrough"
	"bumpless/appliance/host/programs"
	"bumpless/appliance/vm/firmware"
)

// Missing lists what this host lacks to run the guest. hasDisks reports whether the images of all local disks exist
// here. A guest first starts on the host that has its images, and a move creates them on other hosts.
func (*Store) Missing(s Spec) (list []string, hasDisks bool) {
	need := func(what, path, help string, readOnly bool) {
		info, err := os.Stat(path)
		if err == nil && readOnly && info.Mode().IsRegular() && info.Size() == 0 {
			err = errors.New("the file is empty")
		} else if err == nil && readOnly && info.IsDir() {
			err = errors.New("it is a directory")
		}
		if err != nil {
			list = append(list, fmt.Sprintf("%s %s: %v (%s)", what, path, pathError(err), help))
		}
	}
	if s.Kernel != "" {
		need("kernel", s.Kernel, "copy it there", true)
		need("initrd", s.Initrd, "copy it there", true)
	}
	if s.Firmware.IsUEFI() {
		if _, _, err := firmware.Find(s.Firmware); err != nil {
			list = append(list, err.Error())
		}
	}
	if lacks := MissingHuge(s, 0); lacks != "" {
		list = append(list, lacks)
	}
	if err := programs.TPM.Check(); s.TPM && err != nil {
		list = append(list, "for the guest's TPM, "+err.Error())
	}
	if err := programs.NBDServer.Check(); len(s.LocalNodes()) > 0 && err != nil {
		list = append(list, "to replicate and move the guest's local disks, "+err.Error())
	}
	if err := LacksVhost(s); err != nil {
		list = append(list, err.Error())
	}
	hasDisks = true
	for _, d := range s.Disks {
		if d.Ceph != nil {
			continue // qemu.Runner.Missing checks Ceph images
		}
		if !d.Local {
			need("disk", d.Path, "mount its storage there", d.ReadOnly)
			continue
		}
		_, noRoom := mustGrow(d)
		if _, err := os.Stat(d.Path); err != nil {
			hasDisks, noRoom = false, Fits(d)
		}
		if noRoom != nil {
			list = append(list, fmt.Sprintf("disk %s of %d MiB: %v", d.Path, d.SizeMiB, noRoom))
		}
	}
	for _, address := range s.Devices {
		if lacks := passthrough.Lacks(address); lacks != "" {
			list = append(list, lacks)
		}
	}
	for _, p := range s.Ports {
		if p.Bridge == "" {
			continue // the missing network is reported elsewhere, by its name
		}
		if _, err := net.InterfaceByName(p.Bridge); err != nil {
			list = append(list,
				fmt.Sprintf("bridge %s does not exist (create it there, or name another bridge in hosts[].networks)",
					p.Bridge))
		}
	}
	return list, hasDisks
}

// MissingHuge returns a message if the host has reserved too few huge pages for the guest, and otherwise "". Other
// guests have usedMiB of the pages.
func MissingHuge(s Spec, usedMiB int) string {
	if s.HugePages == "" {
		return ""
	}
	if _, all := s.HugePages.FreeMiB(); all-usedMiB < s.MemoryMiB {
		return fmt.Sprintf("huge pages of %s: %d MiB are available, the guest needs %d: "+
			"run `echo %d > /sys/kernel/mm/hugepages/hugepages-%dkB/nr_hugepages`, "+
			"and make it permanent on the kernel command line",
			s.HugePages, max(0, all-usedMiB), s.MemoryMiB, (usedMiB+s.MemoryMiB)/s.HugePages.MiB(), s.HugePages.MiB()<<10)
	}
	return ""
}

func pathError(err error) error {
	if e, is := err.(*os.PathError); is {
		return e.Err
	}
	return err
}

// existing returns the nearest ancestor directory of path that exists.
func existing(path string) string {
	dir := filepath.Dir(path)
	for ; dir != "/" && dir != "."; dir = filepath.Dir(dir) {
		if _, err := os.Stat(dir); err == nil {
			break
		}
	}
	return cmp.Or(dir, "/")
}

// VhostNet is the device through which QEMU hands a port's queues to the kernel. Tests override it.
var VhostNet = "/dev/vhost-net"

// LacksVhost returns an error if a port of the guest needs vhost-net and this host cannot provide it. As a side
// effect, opening the device loads its kernel module.
func LacksVhost(s Spec) error {
	if !slices.ContainsFunc(s.Ports, func(p Port) bool { return p.Vhost }) {
		return nil
	}
	device, err := os.OpenFile(VhostNet, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("vhost: %w (run `modprobe vhost_net` there, or remove vhost from the port)", err)
	}
	return device.Close()
}
