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

// sharedBlockDevices of a guest, by path: its shared disks that are block devices of this host.
func sharedBlockDevices(s vm.Spec) map[string]api.BlockDevice {
	devices := map[string]api.BlockDevice{}
	for _, d := range s.Disks {
		if d.Local || d.CD || d.Ceph != nil {
			continue
		}
		if info, err := os.Stat(d.Path); err == nil && info.Mode()&os.ModeDevice != 0 {
			var st unix.Stat_t
			if unix.Stat(d.Path, &st) == nil {
				devices[d.Path] = readBlockDevice(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev)))
			}
		}
	}
	return devices
}

// readBlockDevice from its folder in sysfs (Documentation/ABI/stable/sysfs-block of the kernel).
func readBlockDevice(dir string) (d api.BlockDevice) {
	text := func(path string) string {
		b, _ := os.ReadFile(filepath.Join(dir, path)) // not every device has each
		return strings.TrimSpace(string(b))
	}
	const sector = 512 // whatever the disk's own sectors are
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

// OtherDisk says in what two devices differ that one disk has everywhere, "" when they may be the same.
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
