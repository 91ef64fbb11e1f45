package xen

import (
	"errors"
	"os"
)

// SharedDevice is the device path of the shared disk on each host.
const SharedDevice = "/dev/vda"

// SharedDisk creates a blank disk image and returns the QEMU options that attach it. Several hosts can attach it at
// once, like a LUN of a storage array.
func SharedDisk(path string, mib int64) (devices []string, err error) {
	err = errors.Join(os.WriteFile(path, nil, 0o644), os.Truncate(path, mib<<20))
	return []string{
		"-drive", "if=none,id=shared,format=raw,cache=none,file.locking=off,file=" + path,
		"-device", "virtio-blk-pci,drive=shared,share-rw=on",
	}, err
}
