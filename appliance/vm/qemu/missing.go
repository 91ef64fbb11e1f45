package qemu

import (
	"context"
	"fmt"
	"sync"

	"bumpless/appliance/vm"
)

// Missing lists what this host lacks to run the guest, as the Store does, and opens its images of
// Ceph: within 4 s, also where Ceph does not answer.
func (r *Runner) Missing(s vm.Spec) (list []string, hasDisks bool) {
	list, hasDisks = r.Store.Missing(s)
	lacks := make([]error, len(s.Disks))
	var looks sync.WaitGroup
	for i, d := range s.Disks {
		if d.Ceph != nil {
			looks.Go(func() { lacks[i] = d.Ceph.Look(context.Background(), vm.ImageTool(r.Binary)) })
		}
	}
	looks.Wait()
	for i, err := range lacks {
		if err != nil {
			list = append(list, fmt.Sprintf("disk %s: %v", s.Disks[i].Path, err))
		}
	}
	return list, hasDisks
}
