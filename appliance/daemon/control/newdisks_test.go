package control

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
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

func TestNewGuestStartsOnTheNewestImages(t *testing.T) {
	has := func(id string, generation uint64, modifiedMs int64) api.GuestCheck {
		return api.GuestCheck{
			HasDisks:        true,
			DisksModifiedMs: modifiedMs,
			Images: []api.LocalImage{
				{Path: "/d", ID: id, Generation: generation, Incomplete: id != "" && generation == 0},
			},
		}
	}
	state := replicated.State{
		Hosts: map[string]replicated.Host{"a": {Service: plan.InService}, "b": {Service: plan.InService}},
		RemovedDisks: []replicated.RemovedDisks{{Guest: "g", DiskHost: "b",
			Disks: replicated.Disks{List: []replicated.Disk{{Path: "/d", ID: "1"}}, Generation: 5}}},
	}
	for _, c := range []struct {
		name, guest string
		a, b        api.GuestCheck // the guest prefers a
		want        string
		newImages   bool
	}{
		{"added again", "g", has("1", 3, 9), has("1", 5, 1), "b", false},
		{"added again while the newest data is away", "g", has("1", 3, 9), api.GuestCheck{}, "b", false},
		{"added again after a repair by hand", "g", has("1", 3, 9), has("", 0, 1), "b", true},
		{"added again with an uploaded disk", "g", has("", 0, 9), has("1", 5, 1), "a", true},
		{"added under another name", "h", has("1", 3, 9), has("1", 5, 1), "b", true},
		{"only the marks know", "h", has("2", 3, 9), has("2", 4, 1), "b", true},
		{"equal generations", "h", has("2", 4, 1), has("2", 4, 9), "a", true},
		{"an unfinished copy", "h", has("2", 0, 9), api.GuestCheck{}, "", false},
	} {
		define := &replicated.DefineGuest{Disks: []string{"/d"}}
		err := chooseImages(state, config.Guest{Name: c.guest, PreferredHost: "a"}, define,
			map[string]api.GuestCheck{"a": c.a, "b": c.b}, true)
		if define.DiskHost != c.want || define.NewImages != c.newImages || (err != nil) != (c.want == "") {
			t.Errorf("%s: chooseImages() = %v, host %q, new images %v; want %q, %v", c.name, err, define.DiskHost,
				define.NewImages, c.want, c.newImages)
		}
	}
}
