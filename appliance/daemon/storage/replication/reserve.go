package replication

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/diskspace"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
)

// reserveStep is how many bytes reserve allocates at a time. The guest's writes wait during each step.
const reserveStep = 256 << 20

// reserve allocates all space that an image can need, so that no write to it fails because its file system is full. The
// image's content and size do not change. It does nothing for a block device, or on a file system that cannot reserve
// space. It returns a vm.NoRoomError unless kept bytes would stay free.
func reserve(path string, kept int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	var file unix.Stat_t
	free, _, err := diskspace.Of(filepath.Dir(path))
	if err := errors.Join(err, unix.Fstat(int(f.Fd()), &file)); err != nil {
		return fmt.Errorf("reserve the space of image %s: %w", path, err)
	}
	if file.Mode&unix.S_IFMT != unix.S_IFREG || lacking(file) == 0 {
		return nil
	}
	if free < lacking(file) {
		return vm.NoRoomError(fmt.Sprintf("image %s needs %d MiB more space, but only %d MiB are free in folder %s",
			path, (lacking(file)+1<<20-1)>>20, free>>20, filepath.Dir(path)))
	}
	if free < lacking(file)+kept {
		return vm.NoRoomError(fmt.Sprintf("image %s needs %d MiB more space, but the host's own guests can need %d of "+
			"the %d MiB that are free in folder %s", path, (lacking(file)+1<<20-1)>>20, min(kept, free)>>20, free>>20,
			filepath.Dir(path)))
	}
	for at := int64(0); at < file.Size; at += reserveStep {
		err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, at, min(reserveStep, file.Size-at))
		if errors.Is(err, unix.EOPNOTSUPP) {
			return nil
		} else if err != nil {
			return fmt.Errorf("reserve the space of image %s: %w", path, err)
		}
	}
	return nil
}

// reserveOpen is like reserve for the image of a guest that may end at any time. It leaves a sealed image alone.
// Allocating space changes the modification time, and no guest starts on an image that was modified after its seal.
func reserveOpen(i diskmark.Image) error {
	release := i.KeepOpen()
	if release == nil {
		return nil
	}
	defer release()
	return reserve(i.Path, 0)
}

// keptFree returns how many bytes the replica of guest must leave free on the file system of dir. That is the space
// into which the images of this host's own guests can still grow. A guest that moves here is about to be one of them.
func (p *Receiver) keptFree(guest, dir string) (bytes int64) {
	s := p.State()
	var fsys unix.Stat_t
	if _, moving := s.Moves[guest]; moving || unix.Stat(dir, &fsys) != nil { // reserve reports an error
		return 0
	}
	for name, g := range s.Guests {
		if g.DiskHost != p.Self {
			continue
		}
		spec, _ := p.Hypervisor.Spec(name) // an unknown guest has no disks
		for _, d := range spec.Disks {
			var file unix.Stat_t
			if d.Local && unix.Stat(d.Path, &file) == nil && file.Dev == fsys.Dev &&
				file.Mode&unix.S_IFMT == unix.S_IFREG {
				file.Size = max(file.Size, int64(d.SizeMiB)<<20) // a closed qcow2 file is shorter than its disk
				bytes += lacking(file)
			}
		}
	}
	return bytes
}

// lacking returns how many bytes of an image file are not allocated. An open qcow2 file already has the size that it
// needs when it is full (package diskmark).
func lacking(file unix.Stat_t) int64 { return max(0, file.Size-file.Blocks*512) }
