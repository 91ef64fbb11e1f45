package xen

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"time"

	"bumpless/appliance/vm"
	"bumpless/migrate/timeout"
	"bumpless/migrate/xen"
)

// Dom0's kernel gives guests their disks (module xen-blkback), with no program in between: so they are
// block devices. In a move both hosts have the device open, and only a guest that runs sends writes to
// it.
//
// That kernel also carries out what a domain had sent before it ended. Until then the copy counts as
// there: started on another host, the guest would find its disk changed by a former self.

// writesPoll is how often the disks of a guest that has ended are asked for its writes.
const writesPoll = 10 * time.Millisecond

// disk of a guest as xl-disk-configuration(5) has it. target is last: it takes the rest of the text.
func disk(i int, d vm.Disk) string {
	return fmt.Sprintf("vdev=xvd%c,format=raw,access=rw,backendtype=phy,target=%s", 'a'+i, d.Path)
}

// missingForDisks is what this host lacks to give the guest its disks, beside the devices themselves.
func missingForDisks(s vm.Spec) (list []string) {
	for _, d := range s.Disks {
		if about, err := os.Stat(d.Path); err == nil && about.Mode().Type() != fs.ModeDevice {
			list = append(list, fmt.Sprintf("disk %s is no block device here, as a disk under Xen must be", d.Path))
		}
	}
	if len(s.Disks) > 0 && !givesDisks() {
		list = append(list, "dom0's kernel finds no module xen-blkback, which gives guests their disks: see `bumpless doctor`")
	}
	return list
}

// givesDisks tells whether dom0's kernel has that module. It is loaded when the first guest wants it.
func givesDisks() bool {
	_, err := os.Stat("/sys/bus/xen-backend/drivers/vbd")
	return err == nil || exec.Command("modprobe", "--dry-run", "--quiet", "xen-blkback").Run() == nil
}

// writing tells whether what a guest has written is still on its way to its disks.
func (r *Runner) writing(name string) (bool, error) {
	spec, _ := r.Spec(name) // a guest that is not known has none
	if r.isWriting != nil {
		return r.isWriting(spec.WrittenDisks())
	}
	return xen.Writing(spec.WrittenDisks())
}

// awaitWrites of a guest that has no domain here.
func (r *Runner) awaitWrites(ctx context.Context, name string) error {
	if spec, _ := r.Spec(name); len(spec.Disks) == 0 {
		return nil
	}
	list, err := r.domains(ctx)
	if err != nil {
		return err
	}
	for _, d := range list {
		if other, _, ours := d.copyOf(); ours && other == name && d.state() != "" {
			return nil // a newer copy, which goes on writing
		}
	}
	return timeout.Poll(ctx, writesPoll, "its last writes were on their way to its disks", func() (bool, error) {
		writing, err := r.writing(name)
		return !writing, err
	})
}
