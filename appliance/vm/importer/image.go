package importer

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
)

// sharedFileSystems are those that several hosts reach (statfs(2), f_type).
var sharedFileSystems = []int64{unix.NFS_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.OCFS2_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, gfs2}

// gfs2 is GFS2_MAGIC of linux/magic.h.
const gfs2 = 0x01161970

// imageKind tells whether every server reaches an image, or this host alone, and then its size.
// said is what a person says of it, "" for nothing.
func imageKind(path, format, said string) (kind string, sizeMiB int, err error) {
	kind = said
	if kind == "" {
		var about unix.Statfs_t
		err := unix.Statfs(path, &about)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return "", 0, errors.New("it is not on this machine: import on the host that has it, or say --disks shared if every server reaches it by this path")
		case err != nil:
			return "", 0, err
		}
		if kind = config.DiskLocal; slices.Contains(sharedFileSystems, about.Type) {
			kind = config.DiskShared
		}
	}
	unread := (*fs.PathError)(nil) // shared, and not mounted here
	switch is, err := ImageFormat(path); {
	case errors.As(err, &unread):
	case err != nil:
		return "", 0, err
	case is != format:
		return "", 0, fmt.Errorf("it is %s, and is said to be %s: correct that first", is, format)
	}
	if kind == config.DiskShared {
		return kind, 0, nil
	}
	sizeMiB, err = vm.ImageMiB(path, format)
	return kind, sizeMiB, err
}

// ImageFormat of a file, by how it begins: raw or qcow2. One that needs another file is refused.
func ImageFormat(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if !vm.IsQcow2(f) {
		return config.FormatRaw, nil // what is too short is refused by whoever needs a disk
	}
	return config.FormatQcow2, whole(path)
}

// whole refuses a qcow2 image that has part of its content in another file: QEMU would open that
// as root, whatever it is, and the other servers may not have it.
func whole(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	// docs/interop/qcow2.txt: offset of the backing file's name (byte 8) and its length (16), from
	// version 3 on the incompatible features (72), of which bit 2 is an external data file.
	const version3, externalData, longestName = 3, 1 << 2, 1023
	var head [80]byte
	if n, err := f.ReadAt(head[:], 0); n < len(head) || string(head[:4]) != "QFI\xfb" {
		return fmt.Errorf("%s is no qcow2 image: %w", path, cmp.Or(err, errors.New("it begins otherwise")))
	}
	if binary.BigEndian.Uint32(head[4:]) >= version3 && binary.BigEndian.Uint64(head[72:])&externalData != 0 {
		return errors.New("it has its content in another file (external data): `qemu-img convert -O qcow2` makes one file of both")
	}
	at := binary.BigEndian.Uint64(head[8:])
	if at == 0 {
		return nil
	}
	name := make([]byte, min(binary.BigEndian.Uint32(head[16:]), longestName))
	_, _ = f.ReadAt(name, int64(at&math.MaxInt64)) // what is there is named
	return fmt.Errorf("it reads %q, too, its backing file: `qemu-img rebase -b \"\"` makes it whole", bytes.TrimRight(name, "\x00"))
}
