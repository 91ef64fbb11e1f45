//go:build linux

package vm

import (
	"fmt"
	"os"
)

// NewDisks lists the problems with the disks of a guest that is being added, as messages for operators. Disks that
// do not exist on this host are not reported.
type NewDisks struct {
	InUse  []string // disks that another program has open, such as a QEMU started by libvirt
	Format []string // disks whose actual format differs from the guest's definition
	// WrittenMs is the latest modification time of the local disks, in Unix milliseconds, or 0 if none exists here.
	WrittenMs int64
}

// CheckNewDisks checks the disks of a guest that is not running yet. For a running guest, it would report the
// guest's own QEMU as a user of the disks.
func CheckNewDisks(s Spec) (found NewDisks) {
	for _, d := range s.Disks {
		if d.Ceph != nil {
			continue
		}
		image, err := os.Open(d.Path)
		if err != nil {
			continue // Store.Missing reports this
		}
		if info, err := image.Stat(); err == nil && d.Local {
			found.WrittenMs = max(found.WrittenMs, info.ModTime().UnixMilli())
		}
		if used, err := InUse(image); err == nil && used && !d.ReadOnly {
			found.InUse = append(found.InUse, "disk "+d.Path+" is in use by another virtual machine or program")
		}
		if is := IsQcow2(image); is != (d.Format == "qcow2") {
			actual := map[bool]string{true: "qcow2", false: "raw"}[is]
			found.Format = append(found.Format,
				fmt.Sprintf("disk %s is %s, but is defined as %s", d.Path, actual, d.Format))
		}
		image.Close()
	}
	return found
}
