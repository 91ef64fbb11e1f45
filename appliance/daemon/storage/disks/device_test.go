package disks

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/api"
)

func TestOtherDeviceDistinguishesDevices(t *testing.T) {
	device := func(files map[string]string) api.BlockDevice {
		dir := t.TempDir()
		for name, text := range files {
			path := filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755),
				os.WriteFile(path, []byte(text+"\n"), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		return readBlockDevice(dir)
	}
	lun := device(map[string]string{"size": "2048", "device/wwid": "naa.600508b1001c7e4a"})
	volume := device(map[string]string{"size": "2048", "dm/uuid": "LVM-a1b2"})
	for _, c := range []struct {
		what string
		other,
		one api.BlockDevice
		want string
	}{
		{"one LUN", lun, lun, ""},
		{"one LUN, by several paths on one host", lun,
			device(map[string]string{"size": "2048", "dm/uuid": "mpath-3600508b1001c7e4a"}), ""},
		{"two sizes", lun, device(map[string]string{"size": "4096"}), "2097152 and 1048576 bytes"},
		{"each host's own volume group", volume, device(map[string]string{"size": "2048", "dm/uuid": "LVM-c3d4"}),
			"two logical volumes"},
		{"each host's own disk", lun, device(map[string]string{"size": "2048", "wwid": "eui.0025385"}),
			"eui.0025385 and naa."},
	} {
		if got := otherDevice(c.one, c.other); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: otherDevice() = %q; want %q", c.what, got, c.want)
		}
	}
}

func TestSharedDeviceMustStayTheSame(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		what            string
		device          api.BlockDevice
		peerHas, usable bool
	}{
		{"the first", api.BlockDevice{WWID: "naa.1", SizeBytes: 1}, false, true},
		{"extended", api.BlockDevice{WWID: "naa.1", SizeBytes: 2}, false, true},
		{"renamed at a reboot", api.BlockDevice{WWID: "naa.2"}, false, false},
		{"replaced on all servers", api.BlockDevice{WWID: "naa.2"}, true, true},
		{"the replacement at a failover", api.BlockDevice{WWID: "naa.2"}, false, true},
	} {
		if err := checkDevice(dir, "/dev/sdb", c.device, func() bool { return c.peerHas }); (err == nil) != c.usable {
			t.Errorf("%s: checkDevice() = %v; want it to accept the device: %v", c.what, err, c.usable)
		}
	}
}
