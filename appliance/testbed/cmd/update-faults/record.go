package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"bumpless/appliance/testbed/emulator"
)

// Names of the files in which the writes of an update are recorded. They are stored next to the files of the emulated
// machine.
const (
	diskBefore, flashBefore = "disk-before.img", "vars-before.fd"
	kernelAfter             = "update.efi"
	milestonesFile          = "milestones.json"
)

// milestones holds the sizes, in bytes, that the logs of disk writes and firmware flash writes had at certain moments
// of an update. An update writes the flash, then the disk, then the flash again, and waits for each step to finish.
type milestones struct {
	DiskBegan, FlashBegan int64 // when the install command was typed
	FlashMiddle           int64 // sampled while the update was writing the disk
}

// machineTimeout limits each wait for the emulated machine.
const machineTimeout = 30 * time.Minute

// record boots a new machine, installs the bundle, and records all writes.
func record(image, bundle, out string, logf func(string, ...any)) error {
	if err := errors.Join(os.RemoveAll(out), os.MkdirAll(out, 0o755)); err != nil {
		return err
	}
	stick, err := bundleDisk(out, bundle)
	if err != nil {
		return err
	}
	// `make image` puts the bundle's kernel image next to the bundle.
	if err := copyFile(filepath.Join(filepath.Dir(bundle), "bumpless.efi"),
		filepath.Join(out, kernelAfter)); err != nil {
		return err
	}
	o := emulator.Options{
		Name:      "host",
		Dir:       out,
		Image:     image,
		DiskSize:  2 << 30,
		MemoryMiB: 768,
		Steady:    true,
		Drive:     stick,
		Record:    true,
	}
	if err := o.Prepare(); err != nil {
		return err
	}
	for from, to := range map[string]string{"disk.img": diskBefore, "vars.fd": flashBefore} {
		if err := copyFile(filepath.Join(out, from), filepath.Join(out, to)); err != nil {
			return err
		}
	}
	m, err := emulator.Start(o)
	if err != nil {
		return err
	}
	defer m.Kill()
	if _, err := m.Expect(emulator.Prompt, machineTimeout); err != nil {
		return err
	}
	logf("the machine has started")
	time.Sleep(5 * time.Second) // wait until the running version is marked as good
	began := milestones{DiskBegan: size(out, "disk.log"), FlashBegan: size(out, "vars.log")}
	if err := m.Type("install update"); err != nil {
		return err
	}
	for end := time.Now().Add(machineTimeout); size(out,
		"disk.log") < began.DiskBegan+rootWriteThreshold; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			return fmt.Errorf("no root file system was written within %v", machineTimeout)
		}
	}
	began.FlashMiddle = size(out, "vars.log")
	if _, err := m.Expect("starts now", machineTimeout); err != nil {
		return err
	}
	m.Kill()
	logf("the update is recorded")
	text, err := json.Marshal(began)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(out, milestonesFile), text, 0o644)
}

// rootWriteThreshold is an amount of disk writes, in bytes, that the machine exceeds only when an update writes the new
// root file system.
const rootWriteThreshold = 10 << 20

func size(out, file string) int64 {
	info, err := os.Stat(filepath.Join(out, file))
	if err != nil {
		return 0
	}
	return info.Size()
}

// bundleDisk creates the image of a USB stick that contains the bundle, and returns its path.
func bundleDisk(out, bundle string) (string, error) {
	files, image := filepath.Join(out, "files"), filepath.Join(out, "stick.img")
	if err := os.MkdirAll(files, 0o755); err != nil {
		return "", err
	}
	if err := copyFile(bundle, filepath.Join(files, "update")); err != nil {
		return "", err
	}
	return image, run("/usr/sbin/mke2fs", "-q", "-t", "ext4", "-L", "bumpless-guests", "-d", files, image, "128M")
}

func copyFile(from, to string) error { return run("cp", "--sparse=always", from, to) }

func run(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, strings.TrimSpace(string(out)))
	}
	return nil
}
