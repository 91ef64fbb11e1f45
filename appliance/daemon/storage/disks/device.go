package disks

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/host/atomicfile"
)

// blockDevice returns the identity of the block device at path, or nil if there is none.
func blockDevice(path string) *api.BlockDevice {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return nil
	}
	d := readBlockDevice(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev)))
	return &d
}

// readBlockDevice reads a device's size and IDs from its sysfs directory (see the kernel's
// Documentation/ABI/stable/sysfs-block).
func readBlockDevice(dir string) (d api.BlockDevice) {
	text := func(path string) string {
		b, _ := os.ReadFile(filepath.Join(dir, path)) // not every device has every attribute
		return strings.TrimSpace(string(b))
	}
	const sector = 512 // sysfs always counts in 512-byte sectors
	sectors, _ := strconv.ParseInt(text("size"), 10, 64)
	d.SizeBytes = sectors * sector
	if uuid, is := strings.CutPrefix(text("dm/uuid"), "LVM-"); is {
		d.LVM = uuid
	}
	for _, path := range []string{"device/wwid", "wwid"} { // SCSI, NVMe
		if d.WWID == "" {
			d.WWID = text(path)
		}
	}
	return d
}

// sameDevice reports whether an ID proves that two block devices are the same disk.
func sameDevice(d, o api.BlockDevice) bool {
	return d.LVM == o.LVM && d.LVM != "" || d.WWID == o.WWID && d.WWID != ""
}

// otherDevice describes a difference in size or ID between two block devices. It returns "" if they may be one disk.
func otherDevice(d, o api.BlockDevice) string {
	switch {
	case d.SizeBytes != o.SizeBytes && d.SizeBytes > 0 && o.SizeBytes > 0:
		return fmt.Sprintf("%d and %d bytes", d.SizeBytes, o.SizeBytes)
	case d.LVM != o.LVM && d.LVM != "" && o.LVM != "":
		return "two logical volumes, " + d.LVM + " and " + o.LVM
	case d.WWID != o.WWID && d.WWID != "" && o.WWID != "":
		return d.WWID + " and " + o.WWID
	}
	return ""
}

// devicePath returns the path of the file with the identity that the shared block device at path is known to have.
func devicePath(stateDir, path string) string {
	return filepath.Join(stateDir, "shared-devices", fmt.Sprintf("%.12x", sha256.Sum256([]byte(filepath.Clean(path)))))
}

// rememberDevice records that d is the shared block device at path.
func rememberDevice(stateDir, path string, d api.BlockDevice) error {
	d.SizeBytes = 0 // the storage may be extended
	b, err := json.Marshal(d)
	file := devicePath(stateDir, path)
	if err = errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o700)); err != nil {
		return err
	}
	return atomicfile.Write(file, b, 0o600)
}

// checkDevice returns an error if d, the shared block device at path, is not the device that this host had there, as
// after a reboot that has renamed the disks. It accepts the first device, and a device that a peer has too.
func checkDevice(stateDir, path string, d api.BlockDevice, peerHas func() bool) error {
	var was api.BlockDevice
	if b, err := os.ReadFile(devicePath(stateDir, path)); err == nil && json.Unmarshal(b, &was) == nil {
		differ := otherDevice(was, d)
		if differ == "" {
			return nil
		}
		if !peerHas() {
			return fmt.Errorf("%s is a different disk than before (%s), and no other server has it", path, differ)
		}
	}
	_ = rememberDevice(stateDir, path, d) // a full state directory must not stop a guest
	return nil
}
