package importer

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"bumpless/appliance/config"
	"bumpless/appliance/host/input"
	"bumpless/appliance/vm"
)

// ImageFormat returns the format of an image file, raw or qcow2, from its header. It returns an error for an image
// that depends on another file.
func ImageFormat(path string) (string, error) {
	f, err := input.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return FormatOf(f)
}

// FormatOf is like ImageFormat, for an open file.
func FormatOf(f input.File) (string, error) {
	if !vm.IsQcow2(f) {
		return config.FormatRaw, nil // callers that need a disk reject a file that is too short
	}
	return config.FormatQcow2, checkSelfContained(f)
}

// checkSelfContained returns an error for a qcow2 image that keeps part of its content in another file. QEMU would open
// that arbitrary file as root, and the other servers might not have it.
func checkSelfContained(f input.File) error {
	// Header layout (docs/interop/qcow2.txt): byte 8 has the offset of the backing file's name, and byte 16 its
	// length. From version 3, byte 72 has the incompatible features, where bit 2 means an external data file.
	const version3, externalData, longestName = 3, 1 << 2, 1023
	var head [80]byte
	if n, err := f.ReadAt(head[:], 0); n < len(head) || string(head[:4]) != "QFI\xfb" {
		return fmt.Errorf("%s is not a qcow2 image: %w", f.Path, cmp.Or(err, errors.New("wrong signature")))
	}
	if binary.BigEndian.Uint32(head[4:]) >= version3 && binary.BigEndian.Uint64(head[72:])&externalData != 0 {
		return errors.New("the image keeps its content in another file (external data): " +
			"merge the two with `qemu-img convert -O qcow2`")
	}
	at := binary.BigEndian.Uint64(head[8:])
	if at == 0 {
		return nil
	}
	name := make([]byte, min(binary.BigEndian.Uint32(head[16:]), longestName))
	_, _ = f.ReadAt(name, int64(at&math.MaxInt64)) // a partial name is good enough for the error
	return fmt.Errorf("the image depends on the backing file %q: merge the two with `qemu-img rebase -b \"\"`",
		bytes.TrimRight(name, "\x00"))
}
