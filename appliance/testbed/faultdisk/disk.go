// Package faultdisk provides disks that lose unflushed data in a power cut, and that can be slow or fail.
//
// A disk is an ext4 file system on a loop device. The loop device's file is served over FUSE by a separate process,
// which plays the drive: it keeps writes in its memory until they are flushed, and then stores them in the medium, an
// ordinary file. A power cut kills that process. It thus loses the kernel's page cache and the drive's write cache.
//
// The package needs root; see testbed.EnterAsRoot.
package faultdisk

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/testbed"
)

// Fault describes how a drive misbehaves. The zero value is a healthy drive.
type Fault struct {
	// Delay is the time that each request takes. A request stops waiting when the fault is replaced.
	Delay time.Duration
	// Dead fails every request.
	Dead bool
	// BadReads and BadWrites fail the requests for blocks of the protection guest. The file system stays intact.
	BadReads, BadWrites bool
	// Forgetful acknowledges flushes, but keeps the blocks of the protection guest in the write cache.
	Forgetful bool
}

// Disk is a simulated disk. Its methods must not be called concurrently.
type Disk struct {
	Medium string // file with the data that survives a power cut
	Dir    string // mount point

	drive  *exec.Cmd // nil while the disk has no power
	faults io.WriteCloser
}

// Format replaces the medium by one with an empty file system. The disk must have no power.
func (d *Disk) Format(sizeMiB int) error {
	if err := errors.Join(os.WriteFile(d.Medium, nil, 0o600), os.Truncate(d.Medium, int64(sizeMiB)<<20)); err != nil {
		return err
	}
	return testbed.Run("mkfs.ext4", "-q -b 4096 -m 0 -e remount-ro -E lazy_journal_init=1", d.Medium)
}

// mountOptions keep ext4 from storing anything that a program has not synced.
const mountOptions = "loop,commit=600,noauto_da_alloc,noinit_itable,noatime"

// device returns the path of the file that the drive serves.
func (d *Disk) device() string { return d.Medium + ".dev" }

// PowerOn starts the drive and mounts the file system, which replays its journal.
func (d *Disk) PowerOn() error {
	if err := errors.Join(os.MkdirAll(d.Dir, 0o700), os.WriteFile(d.device(), nil, 0o600)); err != nil {
		return err
	}
	fuse, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer fuse.Close()
	options := fmt.Sprintf("fd=%d,rootmode=%o,user_id=0,group_id=0", fuse.Fd(), unix.S_IFREG)
	if err := unix.Mount("drive", d.device(), "fuse", 0, options); err != nil {
		return fmt.Errorf("mount FUSE on %s: %w", d.device(), err)
	}
	drive := exec.Command("/proc/self/exe")
	drive.Env = append(os.Environ(), mediumVariable+"="+d.Medium)
	drive.ExtraFiles, drive.Stderr = []*os.File{fuse}, os.Stderr
	if d.faults, err = drive.StdinPipe(); err != nil {
		return err
	}
	if err := drive.Start(); err != nil {
		return fmt.Errorf("start the drive: %w", err)
	}
	d.drive = drive
	fuse.Close() // requests must fail, not wait, if the drive exits
	return testbed.Run("mount", "-n -t ext4 -o", mountOptions, d.device(), d.Dir)
}

// Set replaces the drive's fault. A power cut ends the fault.
func (d *Disk) Set(f Fault) error { return json.NewEncoder(d.faults).Encode(f) }

// PowerCut drops all data that has not reached the medium, and unmounts the file system.
func (d *Disk) PowerCut() error {
	if d.drive == nil {
		return nil
	}
	err := d.drive.Process.Kill()
	_ = d.drive.Wait() // the exit status only reports the kill
	d.drive = nil
	// Removing a mount point also unmounts it in the namespaces of the simulated hosts.
	return errors.Join(err, unix.Unmount(d.Dir, unix.MNT_DETACH), os.Remove(d.Dir),
		unix.Unmount(d.device(), unix.MNT_DETACH), os.Remove(d.device()))
}
