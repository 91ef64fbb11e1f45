package vm

import (
	"fmt"
	"io"
	"os"
)

// qcow2Magic begins each such image (QEMU, docs/interop/qcow2.txt).
const qcow2Magic = "QFI\xfb"

// IsQcow2 tells whether an image is one, by how it begins.
func IsQcow2(image io.ReaderAt) bool {
	var magic [len(qcow2Magic)]byte
	n, _ := image.ReadAt(magic[:], 0) // what is shorter is none
	return string(magic[:n]) == qcow2Magic
}

// NewDisks is what keeps a new guest from its disks, as texts for people. A disk that is not here
// keeps it from nothing.
type NewDisks struct {
	InUse  []string // another program has them open, such as the QEMU that libvirt started
	Format []string // the image is of another format than the guest's definition says
	// WrittenMs: when the newest local one was written to last, in ms since 1970; 0: none is here.
	WrittenMs int64
}

// LookAtNewDisks of a guest that does not run yet: the QEMU of one that does has them open.
func LookAtNewDisks(s Spec) (found NewDisks) {
	for _, d := range s.Disks {
		if d.Ceph != nil {
			continue
		}
		image, err := os.Open(d.Path)
		if err != nil {
			continue // Missing tells it
		}
		if info, err := image.Stat(); err == nil && d.Local {
			found.WrittenMs = max(found.WrittenMs, info.ModTime().UnixMilli())
		}
		if used, err := InUse(image); err == nil && used && !d.ReadOnly {
			found.InUse = append(found.InUse, "disk "+d.Path+" is in use by another virtual machine or program")
		}
		if is := IsQcow2(image); is != (d.Format == "qcow2") {
			actual := map[bool]string{true: "qcow2", false: "raw"}[is]
			found.Format = append(found.Format, fmt.Sprintf("disk %s is %s, and said to be %s", d.Path, actual, d.Format))
		}
		image.Close()
	}
	return found
}
