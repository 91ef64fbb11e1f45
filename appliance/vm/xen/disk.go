package xen

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"bumpless/appliance/vm"
	"bumpless/migrate/timeout"
	"bumpless/migrate/xen"
)

// The dom0 kernel serves guest disks directly (module xen-blkback), so the disks must be block devices. During a
// move both hosts have the device open, but only the running instance writes to it.
//
// The kernel also completes writes that a domain queued before it ended. The instance counts as alive until those
// writes finish. Otherwise they could change the disk under a new instance on another host.

// writesPoll is the interval for checking whether a stopped guest's disks still have writes in flight.
const writesPoll = 10 * time.Millisecond

// disk returns the i-th disk in the syntax of xl-disk-configuration(5). target must come last, because it consumes
// the rest of the string.
func disk(i int, d vm.Disk) string {
	return fmt.Sprintf("vdev=xvd%c,format=raw,access=rw,backendtype=phy,target=%s", 'a'+i, d.Path)
}

// missingForDisks lists what this host lacks to serve the guest's disks. Store.Missing reports absent devices.
func missingForDisks(s vm.Spec) (list []string) {
	for _, d := range s.Disks {
		if about, err := os.Stat(d.Path); err == nil && about.Mode().Type() != fs.ModeDevice {
			list = append(list, fmt.Sprintf("disk %s is not a block device on this host, which Xen requires", d.Path))
		}
	}
	if len(s.Disks) > 0 && !hasBlkback() {
		list = append(list,
			"the dom0 kernel lacks the module xen-blkback, which serves guest disks: see `bumpless doctor`")
	}
	return list
}

// hasBlkback reports whether the dom0 kernel has xen-blkback, either loaded or available to load on demand.
func hasBlkback() bool {
	_, err := os.Stat("/sys/bus/xen-backend/drivers/vbd")
	return err == nil || exec.Command("modprobe", "--dry-run", "--quiet", "xen-blkback").Run() == nil
}

// disksFile is the file in an instance's directory that lists the devices that the instance writes to, one per line.
const disksFile = "disks"

// makeDir creates the directory of a new instance, with its disksFile.
func (r *Runner) makeDir(name string, epoch uint64, spec vm.Spec) error {
	dir := r.Dir(name, epoch)
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return fmt.Errorf("an instance of the guest with this epoch number was started before: %w", err)
	}
	return os.WriteFile(filepath.Join(dir, disksFile), []byte(strings.Join(spec.WrittenDisks(), "\n")), 0o600)
}

// writtenDisks returns the devices that the guest writes to. Without its spec, it reads the instances' directories.
func (r *Runner) writtenDisks(name string) (devices []string) {
	if spec, known := r.Spec(name); known {
		return spec.WrittenDisks()
	}
	dirs, _ := os.ReadDir(r.Root()) // Find reports the error
	for _, d := range dirs {
		if guest, _, ours := vm.ParseDir(d.Name()); ours && guest == name {
			list, _ := os.ReadFile(filepath.Join(r.Root(), d.Name(), disksFile)) // missing if no domain was created
			devices = append(devices, strings.FieldsFunc(string(list), func(c rune) bool { return c == '\n' })...)
		}
	}
	return devices
}

// writing reports whether the guest's disks have writes in flight.
func (r *Runner) writing(name string) (bool, error) {
	if r.isWriting != nil {
		return r.isWriting(r.writtenDisks(name))
	}
	return xen.Writing(r.writtenDisks(name))
}

// awaitWrites waits until a destroyed guest's disks have no writes in flight.
func (r *Runner) awaitWrites(ctx context.Context, name string) error {
	if len(r.writtenDisks(name)) == 0 {
		return nil
	}
	list, err := r.domains(ctx)
	if err != nil {
		return err
	}
	for _, d := range list {
		if other, _, ours := d.instanceOf(); ours && other == name && d.state() != "" {
			return nil // a newer instance is running and keeps writing
		}
	}
	return timeout.Poll(ctx, writesPoll, "the guest's last writes were still in flight", func() (bool, error) {
		writing, err := r.writing(name)
		return !writing, err
	})
}
