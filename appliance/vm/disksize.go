package vm

import (
	"encoding/binary"
	"fmt"
	"io"

	"bumpless/appliance/host/input"
)

// ImageMiB returns the virtual size of the disk in an image, in MiB. The size must be a whole number of MiB.
func ImageMiB(path, format string) (int, error) {
	size, err := ImageBytes(path, format)
	if err == nil && size%(1<<20) != 0 {
		return 0, fmt.Errorf("the disk has %d bytes: want whole MiB (enlarge it with `qemu-img resize`)", size)
	}
	return int(size >> 20), err
}

// ImageBytes returns the virtual size of the disk in an image, which must be 1 byte to 16 TiB.
func ImageBytes(path, format string) (int64, error) {
	f, err := input.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return VirtualBytes(f, format)
}

// VirtualBytes is like ImageBytes, for an open file.
func VirtualBytes(f input.File, format string) (int64, error) {
	size := f.Size()
	if format == "qcow2" {
		// A qcow2 header starts with the magic, the version, the backing file's location and the cluster size, followed
		// by the disk size (QEMU, docs/interop/qcow2.txt).
		var head [32]byte
		if _, err := f.ReadAt(head[:], 0); err != nil || string(head[:4]) != "QFI\xfb" {
			return 0, fmt.Errorf("%s is not a qcow2 image", f.Path)
		}
		size = int64(binary.BigEndian.Uint64(head[24:]))
	}
	if size <= 0 || size > 16<<40 {
		return 0, fmt.Errorf("the disk has %d bytes: want 1 byte to 16 TiB", size)
	}
	return size, nil
}

// IsQcow2 reports whether the image starts with the qcow2 signature.
func IsQcow2(image io.ReaderAt) bool {
	var magic [len(qcow2Magic)]byte
	n, _ := image.ReadAt(magic[:], 0) // after a short read, the comparison below fails
	return string(magic[:n]) == qcow2Magic
}

// qcow2Magic is the signature at the start of a qcow2 image (QEMU, docs/interop/qcow2.txt).
const qcow2Magic = "QFI\xfb"
