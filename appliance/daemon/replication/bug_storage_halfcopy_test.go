//go:build knownbugs

package replication

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
)

type oneGuest struct {
	Hypervisor
	spec vm.Spec
}

func (h oneGuest) Spec(string) (vm.Spec, bool) { return h.spec, true }

// The power fails after a new replica has replaced the old one, but before the removal of the marker file is durable.
// The next replica is started but not finished. Then the guest starts on this host.
func TestAHalfMadeCopyNeverTakesThePlaceOfAWholeOne(t *testing.T) {
	dir, err := os.MkdirTemp("", "rp") // a socket path is limited to 108 bytes
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	disk := vm.Disk{Path: filepath.Join(dir, "disk"), Format: "raw", Local: true, Replicated: true, SizeMiB: 1}
	spec := vm.Spec{Name: "g", StateDir: dir, Disks: []vm.Disk{disk}}
	must(t, os.WriteFile(disk.Path, []byte("whole"), 0o600))
	must(t, writeMark(commitMarker(spec)))
	p := NewPartner(PartnerDeps{
		Self:       "b",
		Config:     config.NewLive(config.Site{RunDir: dir}),
		Hypervisor: oneGuest{spec: spec},
		State: func() replicated.State {
			return replicated.State{Guests: map[string]replicated.Guest{"g": {Owner: "a"}}}
		},
	})

	_, err = p.Disk(context.Background(), "a", api.DiskRequest{Guest: "g", Stage: api.DiskBegin})
	must(t, err)
	must(t, p.Release("g")) // as after `guest use-replica`
	if got, _ := os.ReadFile(disk.Path); string(got) != "whole" {
		t.Errorf("the guest is started on %.5q; want the complete replica", got)
	}
}
