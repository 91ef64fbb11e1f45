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

// The power was cut when a new copy had taken the old one's place, and its mark was not removed yet,
// or that had not reached the disk. The next copy is begun, and not ended. Then the guest starts here.
func TestAHalfMadeCopyNeverTakesThePlaceOfAWholeOne(t *testing.T) {
	dir, err := os.MkdirTemp("", "rp") // short: a socket's path has 108 bytes
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	disk := vm.Disk{Path: filepath.Join(dir, "disk"), Format: "raw", Local: true, Replicated: true, SizeMiB: 1}
	spec := vm.Spec{Name: "g", StateDir: dir, Disks: []vm.Disk{disk}}
	must(t, os.WriteFile(disk.Path, []byte("whole"), 0o600))
	must(t, writeMark(wholeMark(spec)))
	p := NewPartner(PartnerDeps{Self: "b", Config: config.NewLive(config.Site{RunDir: dir}), Hypervisor: oneGuest{spec: spec},
		State: func() replicated.State {
			return replicated.State{Guests: map[string]replicated.Guest{"g": {Owner: "a"}}}
		}})

	_, err = p.Disk(context.Background(), "a", api.DiskRequest{Guest: "g", Stage: api.DiskBegin})
	must(t, err)
	must(t, p.Release("g")) // as after `guest use-replica`
	if got, _ := os.ReadFile(disk.Path); string(got) != "whole" {
		t.Errorf("the guest is started on %.5q; want the whole copy", got)
	}
}
