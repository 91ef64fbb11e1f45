package instances

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/vm"
)

// sharedBlockDevices returns the guest's shared disks that are block devices on this host, by path.
func sharedBlockDevices(s vm.Spec) map[string]api.BlockDevice {
	devices := map[string]api.BlockDevice{}
	for _, d := range s.Disks {
		if d.Local || d.CD || d.Ceph != nil {
			continue
		}
		if info, err := os.Stat(d.Path); err == nil && info.Mode()&os.ModeDevice != 0 {
			var st unix.Stat_t
			if unix.Stat(d.Path, &st) == nil {
				devices[d.Path] = readBlockDevice(
					fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev)))
			}
		}
	}
	return devices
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

// OtherDisk describes a difference in size or ID between two block devices. It returns "" if they may be the same disk.
func OtherDisk(d, o api.BlockDevice) string {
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
