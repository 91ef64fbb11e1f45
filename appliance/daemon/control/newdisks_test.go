package control

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
)

func TestNewGuestWithUnusableDisksIsRefused(t *testing.T) {
	busy, mistaken := []string{"disk /srv/g is in use"}, []string{"disk /srv/g is qcow2, but is defined as raw"}
	for _, c := range []struct {
		name   string
		check  api.GuestCheck
		starts bool
		want   string // text expected in the error; "" if no error is expected
	}{
		{"the disks are not in use", api.GuestCheck{HasDisks: true}, true, ""},
		{"libvirt runs it", api.GuestCheck{DisksInUse: busy}, true, "virsh shutdown g"},
		{"libvirt runs it, and it is added without starting", api.GuestCheck{DisksInUse: busy}, false, ""},
		{"another format", api.GuestCheck{DisksWrongFormat: mistaken}, false, "is qcow2, but is defined as raw"},
	} {
		err := unfitDisks("host-a", "g", c.check, c.starts)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: unfitDisks() = %v; want %q", c.name, err, c.want)
		}
	}
}

func TestSharedPathMustBeSameDiskOnAllServers(t *testing.T) {
	check := func(volume string) api.GuestCheck {
		return api.GuestCheck{
			SharedDevices: map[string]api.BlockDevice{"/dev/vg0/scada": {SizeBytes: 1 << 30, LVM: volume}},
		}
	}
	asked := map[string]api.GuestCheck{"host-a": check("a1")}
	if got := otherDisks(asked, check("a1")); got != "" {
		t.Errorf("otherDisks() of one volume = %q; want none", got)
	}
	if got := otherDisks(asked, check("b2")); !strings.Contains(got,
		"/dev/vg0/scada is one disk on host-a, but a different disk (two logical volumes") {
		t.Errorf("otherDisks() of two volumes = %q; want the path and both hosts", got)
	}
}
