package system

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/host/diskspace"
	"bumpless/image/bundle"
	"bumpless/image/disk"
	"bumpless/image/efivars"
	"bumpless/image/secureboot"
)

// Paths in the boot partition. The partition is mounted only while it is used.
const (
	espDir     = "/esp"
	kernelsDir = espDir + "/EFI/Linux"
)

// installing prevents concurrent installations from the console and the API.
var installing sync.Mutex

// install writes an update bundle to the unused root partition, and marks the new version to be booted once on trial.
// It never modifies the running version, so a power cut is safe at any time.
func install(file io.ReaderAt, r api.InstallRequest) (version string, err error) {
	if !installing.TryLock() {
		return "", errors.New("another version is being installed; wait until that has finished")
	}
	defer installing.Unlock()
	keys, err := trustedKeys()
	if err != nil {
		return "", err
	}
	b, err := bundle.Open(file, keys)
	if err != nil {
		return "", err
	}
	version = b.Manifest.Version
	running := runningVersion()
	host := bundle.Host{Version: running, Security: securityLevel(), Downgrade: r.Downgrade}
	if err := b.Manifest.Fits(host); err != nil {
		return version, err
	}
	state, err := efivars.Load(efivars.Dir)
	if err != nil {
		return version, err
	}
	if state.Good != running {
		return version, fmt.Errorf("the running version %s is still on trial; "+
			"wait until it has passed its health check", running)
	}
	after, err := state.Install(version, r.Retry)
	if err != nil {
		return version, err
	}
	if err := b.Verify(); err != nil {
		return version, err
	}
	if err := checkBootable(b); err != nil {
		return version, err
	}
	// The unused root partition is about to be overwritten, so first remove the version that it holds from the boot
	// state.
	state.Trial, state.Previous, after.Previous = "", "", ""
	if err := efivars.Save(efivars.Dir, state); err != nil {
		return version, err
	}
	if err = setFallback(running); err == nil {
		err = withESP(0, func() error { return writeVersion(b, running) })
	}
	if err != nil {
		return version, fmt.Errorf("install version %s: %w", version, err)
	}
	return version, efivars.Save(efivars.Dir, after)
}

// checkBootable returns an error if Secure Boot would reject the bundle's kernel. The host would then hang until it is
// power-cycled.
func checkBootable(b *bundle.Bundle) error {
	if !efivars.SecureBoot(efivars.Dir) {
		return nil
	}
	list, err := efivars.Certificates(efivars.Dir)
	if err != nil {
		return fmt.Errorf("read the Secure Boot certificates: %w", err)
	}
	r, _ := b.File(bundle.Kernel)
	kernel, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return secureboot.Accepts(list, kernel)
}

// espUse is held while the boot partition is mounted.
var espUse sync.Mutex

// withESP calls do while the boot partition is mounted at espDir, with the given additional mount flags.
func withESP(flags uintptr, do func() error) error {
	espUse.Lock()
	defer espUse.Unlock()
	esp := ownPartitions("/sys/class/block", disk.ESP)
	if len(esp) == 0 {
		return errors.New("the system's disk has no boot partition")
	}
	flags |= unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	if err := unix.Mount(esp[0].Device(), espDir, "vfat", flags, "umask=077"); err != nil {
		return fmt.Errorf("mount the boot partition: %w", err)
	}
	return errors.Join(do(), unix.Unmount(espDir, 0))
}

// setFallback makes the boot loader start the version good if the firmware loses its variables. The loader would
// otherwise start the highest version, which may be a rejected version. setFallback writes only if that changes
// anything.
func setFallback(good string) error {
	path, want := filepath.Join(espDir, disk.LoaderConfFile), disk.LoaderConf(good)
	var have []byte
	err := withESP(unix.MS_RDONLY, func() error {
		have, _ = os.ReadFile(path) // an unreadable file is replaced
		return nil
	})
	if err != nil || string(have) == want {
		return err
	}
	return withESP(0, func() error { return replaceFile(path, strings.NewReader(want)) })
}

// writeVersion writes the bundle's root file system and then its kernel. The kernel comes last, so that an incomplete
// version can never boot. The boot partition must be mounted.
func writeVersion(b *bundle.Bundle, running string) error {
	if err := removeKernels(running); err != nil {
		return err
	}
	if err := writeRoot(b); err != nil {
		return err
	}
	kernel, size := b.File(bundle.Kernel)
	if err := checkBootSpace(size); err != nil {
		return err
	}
	header := filepath.Join(kernelsDir, disk.HeaderFile(b.Manifest.Version))
	if err := replaceFile(header, bytes.NewReader(b.Header)); err != nil {
		return err
	}
	return replaceFile(filepath.Join(kernelsDir, disk.KernelFile(b.Manifest.Version)), kernel)
}

// removeKernels removes the kernels and headers of all versions except the running version. This includes partial files
// from a power cut.
func removeKernels(running string) error {
	entries, err := os.ReadDir(kernelsDir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() == disk.KernelFile(running) || e.Name() == disk.HeaderFile(running) {
			continue
		}
		if err := os.Remove(filepath.Join(kernelsDir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

// writeRoot writes the update bundle's root file system to the root partition that is not in use.
func writeRoot(b *bundle.Bundle) error {
	free, err := freeSlot("/sys/class/block")
	if err != nil {
		return err
	}
	root, size := b.File(bundle.Root)
	if size > disk.RootSize {
		return fmt.Errorf("the root file system has %d bytes, but a root partition holds only %d", size, disk.RootSize)
	}
	f, err := os.OpenFile(free.Device(), os.O_RDWR|unix.O_EXCL, 0)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, root)
	return errors.Join(err, f.Sync(), f.Close())
}

// freeSlot returns the root partition that the running system does not use.
func freeSlot(sysfs string) (disk.Partition, error) {
	all := ownPartitions(sysfs, disk.RootA, disk.RootB)
	free := slices.DeleteFunc(slices.Clone(all), func(p disk.Partition) bool { return mapped(sysfs, p) })
	switch {
	case len(free) == len(all):
		return disk.Partition{}, errors.New("the running system was not booted from a root partition")
	case len(free) == 0:
		return disk.Partition{}, errors.New("no root partition is free for the new version")
	}
	return free[0], nil
}

// checkBootSpace returns an error if the boot partition has less than size bytes free.
func checkBootSpace(size int64) error {
	free, err := diskspace.Free(espDir)
	if err == nil && free < size {
		err = fmt.Errorf("the boot partition has %d bytes free, the kernel needs %d", free, size)
	}
	return err
}

// replaceFile writes a file of the boot partition under another name, and then renames it.
func replaceFile(path string, content io.Reader) error {
	f, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path+".new"))
	}
	if err := os.Rename(path+".new", path); err != nil {
		return err
	}
	unix.Sync()
	return nil
}

// versions returns a one-line summary of the installed versions for the console.
func versions() string {
	s, err := efivars.Load(efivars.Dir)
	if err != nil {
		return err.Error()
	}
	text := fmt.Sprintf("running %s, good %s", runningVersion(), s.Good)
	for _, part := range [][2]string{{"previous", s.Previous}, {"on trial", s.Trial},
		{"rejected", strings.Join(s.Refused, ", ")}, {"the last run ended by", string(s.Ended)}} {
		if part[1] != "" {
			text += ", " + part[0] + " " + part[1]
		}
	}
	if efivars.SecureBoot(efivars.Dir) {
		text += ", Secure Boot is on"
	}
	return text
}
