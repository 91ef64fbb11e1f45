package qemu

import (
	"encoding/json"
	"fmt"
	"slices"

	"bumpless/appliance/vm"
)

// disksArguments returns the QEMU arguments for all disks of the guest.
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
		device += addressOption(d.Address) + ",werror=report,rerror=report"
		if d.Serial != "" {
			device += ",serial=" + d.Serial
		}
		if d.Serial != "" && d.Bus == vm.SCSI {
			device += ",device_id=" + d.Serial // as libvirt does; QEMU would cut the serial number to 20 bytes
		}
		if d.WWN != "" {
			device += ",wwn=0x" + d.WWN
		}
		if s.Kernel == "" {
			device += fmt.Sprintf(",bootindex=%d", i+1)
		}
		a = append(append(a, node...), "-device", device)
	}
	return a, nil
}

// sataPort returns the bus address of the i-th disk on the machine's built-in controller. A q35 has AHCI with six
// ports, and an i440FX has IDE with two channels of two units.
func sataPort(machine string, i int) string {
	if vm.IsOldPC(machine) {
		return fmt.Sprintf("ide.%d,unit=%d", i/2, i%2)
	}
	return fmt.Sprintf("ide.%d", i)
}

// diskArguments returns the -blockdev arguments for the i-th disk. The reasons for the disk options are:
//
//   - locking=on: the lock keeps a second instance from opening a shared image. A file system without locks is
//     an error, not a warning.
//   - cache.direct: the other host must read what this host wrote, and guest writes must not fill the host's
//     page cache.
//   - werror, rerror = report: the guest sees I/O errors, as on a real disk. QEMU's alternative, pausing the guest,
//     would silently turn off the protection. During a move it would also start QEMU's switchover, for which
//     `stop` is the trigger.
func diskArguments(i int, d vm.Disk) ([]string, error) {
	file, err := protocolNode(d)
	if err != nil {
		return nil, err
	}
	cache := map[string]bool{"direct": true, "no-flush": false}
	file["cache"], file["discard"] = cache, "unmap"
	file["read-only"] = d.ReadOnly
	data := file
	if d.Format != "raw" {
		data = map[string]any{
			"driver": d.Format, "cache": cache, "discard": "unmap", "read-only": d.ReadOnly, "file": file,
		}
	}
	data["node-name"] = vm.DataNode(i)
	var words []string
	for _, options := range []map[string]any{data, d.TopNode(i, vm.DataNode(i))} {
		node, err := json.Marshal(options)
		if err != nil {
			return nil, fmt.Errorf("describe disk %s: %w", d.Path, err)
		}
		words = append(words, "-blockdev", string(node))
	}
	return words, nil
}

// protocolNode returns the options of the QEMU block node that accesses the file, block device or Ceph image.
func protocolNode(d vm.Disk) (map[string]any, error) {
	if d.Ceph != nil {
		// no file lock is needed: Ceph gives its own lock to the client that writes (package rbd)
		return d.Ceph.File(), nil
	}
	driver := "file"
	if device, err := vm.IsDevice(d.Path); err != nil {
		return nil, err
	} else if device {
		driver = "host_device"
	}
	return map[string]any{"driver": driver, "filename": d.Path, "locking": "on"}, nil
}

// usesCeph reports whether any disk of the guest is a Ceph image.
func usesCeph(s vm.Spec) bool {
	return slices.ContainsFunc(s.Disks, func(d vm.Disk) bool { return d.Ceph != nil })
}
