package orders

import (
	"fmt"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/replicated"
)

func TestAResizeChangesWhatIsNamedAndLosesNoData(t *testing.T) {
	was := config.Guest{Name: "scada", MemoryMiB: 512, VCPUs: 1,
		Disks: []config.Disk{{Path: "/local", Kind: config.DiskLocal, SizeMiB: 100}, {Path: "/shared", Kind: config.DiskShared}}}
	for want, size := range map[string]api.GuestSize{
		"[memory_mib: from 512 to 256]":         {MemoryMiB: 256, VCPUs: 1},
		"[vcpus: from 1 to 2]":                  {VCPUs: 2},
		"[size_mib of /local: from 100 to 200]": {DisksMiB: map[string]int{"/local": 200}},
		"is not made smaller":                   {DisksMiB: map[string]int{"/local": 99}},
		"qemu-img resize":                       {DisksMiB: map[string]int{"/shared": 200}},
		`has no disk "/other"`:                  {DisksMiB: map[string]int{"/other": 200}},
	} {
		if _, changes, err := resized(was, size); !strings.Contains(fmt.Sprint(changes, err), want) {
			t.Errorf("resized(%+v) = %q, %v; want %q", size, changes, err, want)
		}
	}
}

func TestAGuestGetsNoMoreMemoryThanItsHostHas(t *testing.T) {
	s := replicated.State{Hosts: map[string]replicated.Host{"a": {MemoryMiB: 1024}}}
	g := replicated.Guest{Owner: "a"}
	if fits, not := hasRoom(s, g, 1024), hasRoom(s, g, 1025); fits != nil || not == nil {
		t.Errorf("hasRoom() = %v for all memory, %v for more; want only the latter refused", fits, not)
	}
}
