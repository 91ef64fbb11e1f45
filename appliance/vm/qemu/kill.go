package qemu

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/pidfd"
	"bumpless/appliance/vm"
)

// Kill stops every instance of the guest whose epoch (the number that identifies an instance) is at most upTo, and
// waits until they are gone. It returns QEMU's last output, for logging.
func (r *Runner) Kill(ctx context.Context, guest string, upTo uint64) (output string, err error) {
	instances, err := r.Find()
	if err != nil {
		return "", err
	}
	for _, c := range instances {
		if c.Guest != guest || c.Epoch > upTo {
			continue
		}
		if err := r.Destroy(ctx, c); err != nil {
			return output, fmt.Errorf("kill guest %s, process %d: %w", guest, c.PID, err)
		}
	}
	return r.sweep(guest, upTo)
}

// Destroy kills the instance's process and waits for it to exit. It opens a pidfd and then checks the process again, so
// that it cannot kill an unrelated process that has reused the PID.
func (r *Runner) Destroy(ctx context.Context, c vm.Instance) error {
	p, err := pidfd.Open(c.PID)
	if p == nil {
		return err
	}
	defer p.Close()
	records, err := r.recordedProcesses()
	if err != nil {
		return err
	}
	again, ok, err := r.instanceOf(c.PID, records)
	if err != nil || !ok || again.Epoch != c.Epoch || again.Guest != c.Guest {
		return err
	}
	if s, _ := r.Spec(c.Guest); usesCeph(s) {
		soon, cancel := context.WithTimeout(ctx, cephCloseTimeout)
		defer cancel()
		if p.End(soon, unix.SIGTERM) == nil {
			return nil
		}
	}
	return p.End(ctx, unix.SIGKILL)
}

// cephCloseTimeout is how long QEMU gets to close its Ceph images before SIGKILL. Ceph keeps a killed client's lock for
// 30 s, during which a guest that has moved could not write to its disk.
const cephCloseTimeout = 500 * time.Millisecond

// sweep removes the directories and cgroups of the guest's dead instances, and returns the last QEMU output.
func (r *Runner) sweep(guest string, upTo uint64) (last string, err error) {
	entries, err := os.ReadDir(r.Root())
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("remove the run directory of guest %s: %w", guest, err)
	}
	for _, e := range entries {
		name, epoch, ok := vm.ParseDir(e.Name())
		if !ok || name != guest || epoch > upTo {
			continue
		}
		dir := r.Dir(name, epoch)
		last = r.logTail(dir)
		r.Groups.Remove(e.Name())
		if err := os.RemoveAll(dir); err != nil {
			return last, fmt.Errorf("remove the run directory of guest %s: %w", guest, err)
		}
	}
	return last, nil
}

// ShutDown asks the guest's operating system to shut down, as the power button does.
func (r *Runner) ShutDown(ctx context.Context, guest string, epoch uint64) error {
	if err := r.command(ctx, guest, epoch, "system_powerdown"); err != nil {
		return fmt.Errorf("shut down guest %s: %w", guest, err)
	}
	return nil
}
