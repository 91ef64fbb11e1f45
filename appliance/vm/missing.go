package vm

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"bumpless/appliance/host/passthrough"
	"bumpless/appliance/vm/firmware"
)

// Missing lists what this host lacks to run the guest. hasDisks tells whether the images of all
// local disks are here: a guest begins where they are, and a move makes them elsewhere.
func (*Store) Missing(s Spec) (list []string, hasDisks bool) {
	need := func(what, path, help string) {
		if _, err := os.Stat(path); err != nil {
			list = append(list, fmt.Sprintf("%s %s: %v (%s)", what, path, pathError(err), help))
		}
	}
	if s.Kernel != "" {
		need("kernel", s.Kernel, "copy it there")
		need("initrd", s.Initrd, "copy it there")
	}
	if s.Firmware.IsUEFI() {
		if _, _, err := firmware.Find(s.Firmware); err != nil {
			list = append(list, err.Error())
		}
	}
	if lacks := missingHuge(s); lacks != "" {
		list = append(list, lacks)
	}
	if _, err := exec.LookPath("swtpm"); s.TPM && err != nil {
		list = append(list, "its TPM needs swtpm: install that package")
	}
	if err := LacksVhost(s); err != nil {
		list = append(list, err.Error())
	}
	hasDisks = true
	for _, d := range s.Disks {
		if d.Ceph != nil {
			continue // Runner.Missing opens it
		}
		if !d.Local {
			need("disk", d.Path, "mount its storage there")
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
			continue // it has been told by its network's name
		}
		if _, err := net.InterfaceByName(p.Bridge); err != nil {
			list = append(list, fmt.Sprintf("bridge %s does not exist (make it there, or name another one in hosts[].networks)", p.Bridge))
		}
	}
	return list, hasDisks
}

// missingHuge says what the host lacks of the guest's huge pages; "" for nothing.
func missingHuge(s Spec) string {
	if s.HugePages == "" {
		return ""
	}
	if _, all := s.HugePages.FreeMiB(); all < s.MemoryMiB {
		return fmt.Sprintf("huge pages of %s: %d MiB are set aside, it needs %d: `echo %d > /sys/kernel/mm/hugepages/hugepages-%dkB/nr_hugepages`, and at each boot by the kernel's command line",
			s.HugePages, all, s.MemoryMiB, s.MemoryMiB/s.HugePages.MiB(), s.HugePages.MiB()<<10)
	}
	return ""
}

func pathError(err error) error {
	if e, is := err.(*os.PathError); is {
		return e.Err
	}
	return err
}

// existing is the nearest folder above a path that is there.
func existing(path string) string {
	dir := filepath.Dir(path)
	for ; dir != "/" && dir != "."; dir = filepath.Dir(dir) {
		if _, err := os.Stat(dir); err == nil {
			break
		}
	}
	return cmp.Or(dir, "/")
}

// vhostNet is the device by which QEMU gives a port's queues to the kernel. Tests name another one.
var VhostNet = "/dev/vhost-net"

// lacksVhost says why this host cannot give the guest's ports vhost-net; nil where it can, or where
// none wants it. To open the device loads its module.
func LacksVhost(s Spec) error {
	if !slices.ContainsFunc(s.Ports, func(p Port) bool { return p.Vhost }) {
		return nil
	}
	device, err := os.OpenFile(VhostNet, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("vhost: %w (`modprobe vhost_net` there, or leave the port's vhost out)", err)
	}
	return device.Close()
}
