package qemu

import (
	"encoding/json"
	"fmt"
	"slices"

	"bumpless/appliance/vm"
)

// disksArguments describe all disks to QEMU.
func disksArguments(s vm.Spec) (a []string, err error) {
	sata, controller := 0, false
	for i, d := range s.Disks {
		node, err := diskArguments(i, d)
		if err != nil {
			return nil, err
		}
		device := fmt.Sprintf("virtio-blk-pci,id=disk%d,drive=%s", i, vm.Node(i))
		kind := map[bool]string{true: "cd", false: "hd"}[d.CD]
		switch d.Bus {
		case vm.SATA:
			device = fmt.Sprintf("ide-%s,id=disk%d,drive=%s,bus=%s", kind, i, vm.Node(i), sataPort(s.Machine, sata))
			sata++
		case vm.SCSI:
			if !controller {
				a, controller = append(a, "-device", "virtio-scsi-pci,id=scsi"), true
			}
			device = fmt.Sprintf("scsi-%s,id=disk%d,drive=%s,bus=scsi.0", kind, i, vm.Node(i))
		}
		device += ",werror=report,rerror=report"
		if s.Kernel == "" {
			device += fmt.Sprintf(",bootindex=%d", i+1)
		}
		a = append(append(a, node...), "-device", device)
	}
	return a, nil
}

// sataPort is the i-th place for a disk on the machine's own controller: AHCI with six ports, or
// on a pc the older IDE with two channels of two.
func sataPort(machine string, i int) string {
	if vm.IsOldPC(machine) {
		return fmt.Sprintf("ide.%d,unit=%d", i/2, i%2)
	}
	return fmt.Sprintf("ide.%d", i)
}

// diskArguments describe the i-th disk's image to QEMU.
//
//   - locking on: the lock is what keeps a second copy from a shared image. A
//     file system that has none is an error, not a warning.
//   - cache.direct: the other host must read what this one wrote, and a guest's
//     writes must not take the host's memory.
//   - werror, rerror = report: the guest is told of an I/O error, as by a real
//     disk. QEMU's other way, to pause the guest, is none here: protection that
//     is paused is silently off, and whoever pauses a guest that is being moved
//     lets QEMU's switchover begin (`stop` is the release).
func diskArguments(i int, d vm.Disk) ([]string, error) {
	file, err := protocolNode(d)
	if err != nil {
		return nil, err
	}
	cache := map[string]bool{"direct": true, "no-flush": false}
	file["cache"], file["discard"] = cache, "unmap"
	format := map[string]any{"driver": d.Format, "node-name": vm.Node(i), "cache": cache, "discard": "unmap", "file": file}
	if d.ReadOnly {
		file["read-only"], format["read-only"] = true, true
	}
	node, err := json.Marshal(format)
	if err != nil {
		return nil, fmt.Errorf("describe disk %s: %w", d.Path, err)
	}
	return []string{"-blockdev", string(node)}, nil
}

// protocolNode is how QEMU reaches the image.
func protocolNode(d vm.Disk) (map[string]any, error) {
	if d.Ceph != nil {
		return d.Ceph.File(), nil // its lock follows whoever writes, see package rbd
	}
	driver := "file"
	if device, err := vm.IsDevice(d.Path); err != nil {
		return nil, err
	} else if device {
		driver = "host_device"
	}
	return map[string]any{"driver": driver, "filename": d.Path, "locking": "on"}, nil
}

// makeImages makes the local images of an incoming copy: empty, sparse, and of
// the size that the site file says. What was there is a former stay's leaving:
// the guest runs elsewhere, and what is true of its disk is there.
func (r *Runner) makeImages(s vm.Spec) error {
	for _, d := range s.Disks {
		if !d.Local {
			continue
		}
		if device, err := vm.IsDevice(d.Path); err == nil && device {
			continue // it cannot be made; the move compares the sizes
		}
		if err := vm.MakeImage(d, vm.ImageTool(r.binary())); err != nil {
			return fmt.Errorf("make disk %s of %d MiB: %w", d.Path, d.SizeMiB, err)
		}
	}
	return nil
}

// usesCeph reports whether any disk of the guest is a Ceph image.
func usesCeph(s vm.Spec) bool {
	return slices.ContainsFunc(s.Disks, func(d vm.Disk) bool { return d.Ceph != nil })
}
