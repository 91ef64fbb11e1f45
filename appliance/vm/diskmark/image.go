package diskmark

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"bumpless/appliance/vm"
)

// Image is the image of a disk on this host. Its methods are safe for concurrent use. They block only on this image's
// file system and on the state directory's.
type Image struct {
	vm.Disk
	store Store
}

// mark returns the path of the image's mark. /dev does not survive a reboot.
func (i Image) mark() string {
	if strings.HasPrefix(filepath.Clean(i.Path), "/dev/") {
		return i.store.file(i.Path) + ".mark"
	}
	return i.Path + ".bumpless-mark"
}

func (i Image) nextMark() string { return i.mark() + "-next" }

// UndoPath returns the path of the file that keeps the image's previous blocks during a resynchronisation. This package
// only moves or removes that file when the image is set aside, replaced, adopted or deleted.
func (i Image) UndoPath() string { return strings.TrimSuffix(i.mark(), "mark") + "undo" }

// access serializes the operations on one image.
type access struct {
	sync.Mutex
	writers int // calls of Open and Receive that have not been released
}

var accesses sync.Map // path of a mark -> *access

func (i Image) lock() *access {
	v, _ := accesses.LoadOrStore(i.mark(), &access{})
	a := v.(*access)
	a.Lock()
	return a
}

// hold keeps Seal and SetAside from the image until release is called. a must be locked.
func (a *access) hold() (release func()) {
	a.writers++
	return sync.OnceFunc(func() {
		a.Lock()
		defer a.Unlock()
		a.writers--
	})
}

// ErrBusy is wrapped by the error of an operation that needs an image that no process is using.
var ErrBusy = errors.New("is in use")

// idle returns an error that wraps ErrBusy if this process holds the image, or if a QEMU program has it open.
func (i Image) idle(a *access) error {
	used := a.writers > 0
	if f, err := os.Open(i.Path); err == nil {
		locked, _ := vm.InUse(f) // QEMU cannot use a file system without locks
		used = used || locked
		f.Close()
	}
	if used {
		return fmt.Errorf("image %s %w", i.Path, ErrBusy)
	}
	return nil
}

// write replaces the image's mark.
func (i Image) write(m Mark) error {
	if f := i.inspect(); f.Mark.Site != "" {
		if next, err := readMark(i.nextMark()); err == nil && next == f.Mark { // finish an interrupted Install
			if err := rename(i.nextMark(), i.mark()); err != nil {
				return err
			}
		}
	}
	if err := errors.Join(remove(i.nextMark()), os.MkdirAll(filepath.Dir(i.mark()), 0o700)); err != nil {
		return err
	}
	return writeMark(i.mark(), m)
}

// open writes m as an open mark.
func (i Image) open(m Mark) error {
	f, err := os.OpenFile(i.Path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	// Allocating the guard changes the modification time, so the mark must be open before that.
	m.Open = true
	if m.File, err = describe(f); err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), i.write(m)); err != nil {
		return err
	}
	if m.File, err = i.guard(f); err != nil {
		return err
	}
	_ = i.store.remember(Record{Path: i.Path, Guest: m.Guest}) // a full state directory must not stop a guest
	return i.write(m)
}

// Open prepares a current image for writing, and gives it the generation of w. Call it before any program writes to
// the image. Call release once that program has opened the image, or has ended. The error is a *Finding if the image
// is not current.
func (i Image) Open(w Want) (release func(), err error) {
	a := i.lock()
	defer a.Unlock()
	if err := i.check(w).Err(); err != nil {
		return nil, err
	}
	if err := i.open(Mark{Identity: w.Identity, Complete: true}); err != nil {
		return nil, fmt.Errorf("mark image %s: %w", i.Path, err)
	}
	return a.hold(), nil
}

// Modify is like Open, but accepts any image that matches its own mark, and keeps the mark's identity.
func (i Image) Modify() (release func(), err error) {
	a := i.lock()
	defer a.Unlock()
	f := i.inspect()
	if f.State != Current && f.State != Incomplete {
		return nil, &f
	}
	if err := i.open(f.Mark); err != nil {
		return nil, fmt.Errorf("mark image %s: %w", i.Path, err)
	}
	return a.hold(), nil
}

// Advance gives a current image the generation of w. The image may be in use. The error is a *Finding if the image is
// not current.
func (i Image) Advance(w Want) error {
	defer i.lock().Unlock()
	f := i.check(w)
	if f.State != Current || f.Mark.Identity == w.Identity {
		return f.Err()
	}
	f.Mark.Identity = w.Identity
	return i.write(f.Mark)
}

// Receive prepares the image as the target of a copy. Call release as for Open, and Complete when the copy has
// finished.
//
// An image of the same disk keeps its content, its generation and its completeness. The caller must keep an undo file
// while it overwrites a complete image. A changed or diverged image is set aside. If there is then no image, Receive
// creates an empty, incomplete one with the qemu-img at tool, and returns created = true. The error is a *Finding if an
// unmarked or unreadable file is in the way.
func (i Image) Receive(ctx context.Context, w Want, tool string) (release func(), created bool, err error) {
	a := i.lock()
	defer a.Unlock()
	f, err := i.makeWay(a, w)
	if err != nil {
		return nil, false, err
	}
	m := Mark{Identity: w.Identity}
	if created = f.State == Missing; created {
		var file string
		if file, err = i.Create(ctx, tool); err == nil {
			err = i.install(file, m)
		}
	} else if f.Mark.Site != "" {
		m = f.Mark
	}
	if err == nil {
		err = i.open(m)
	}
	if err != nil {
		return nil, false, fmt.Errorf("prepare image %s: %w", i.Path, err)
	}
	return a.hold(), created, nil
}

// makeWay sets the image aside if it has data that the disk w lacks. It returns the state of what is at the path then,
// which may be overwritten.
func (i Image) makeWay(a *access, w Want) (Finding, error) {
	switch f := i.check(w); {
	case f.State == Unmarked && i.isBlankDevice():
		return f, nil
	case f.State == Unmarked || f.State == Unreadable:
		return f, &f
	case f.State == Changed || f.State == Diverged:
		_, err := i.setAside(a, w.Guest, "it "+f.Detail)
		return Finding{Path: i.Path, State: Missing}, err
	default:
		return f, nil
	}
}

// isBlankDevice reports whether the image is a block device whose first MiB has only zeros.
func (i Image) isBlankDevice() bool {
	if device, _ := vm.IsDevice(i.Path); !device { // an error means that it is none
		return false
	}
	f, err := os.Open(i.Path)
	if err != nil {
		return false
	}
	defer f.Close()
	b := make([]byte, 1<<20)
	_, err = f.ReadAt(b, 0)
	return err == nil && strings.Trim(string(b), "\x00") == ""
}

// Complete records that a copy has made the image equal to the generation of id. The image may be in use. The caller
// must have flushed the data. The error is a *Finding if the image is not of that disk, or was changed.
func (i Image) Complete(id Identity) error {
	defer i.lock().Unlock()
	f := i.check(Want{Identity: id})
	if f.State != Current && f.State != Incomplete {
		return &f
	}
	f.Mark.Identity, f.Mark.Complete = id, true
	return i.write(f.Mark)
}

// Seal records the final state of an image that is no longer written. It does nothing if the image is in use, sealed
// or not intact. The caller must know that the guest has no instance on this host, because an instance that waits for
// a move holds no lock.
func (i Image) Seal() error {
	a := i.lock()
	defer a.Unlock()
	f := i.inspect()
	if !f.Mark.Open || f.State != Current && f.State != Incomplete || i.idle(a) != nil {
		return nil
	}
	m, err := sealed(i.Path, f.Mark)
	if err != nil {
		return err
	}
	return i.write(m)
}

// sealed flushes the file at path, and returns m as its sealed mark.
func sealed(path string, m Mark) (Mark, error) {
	f, err := os.Open(path)
	if err != nil {
		return m, err
	}
	defer f.Close()
	if err := f.Sync(); err != nil {
		return m, err
	}
	m.Open = false
	m.File, err = describe(f)
	return m, err
}

// Adopt declares the file at the image's path to be the complete data of id, whatever its mark is. It also gives the
// file mode 0600.
func (i Image) Adopt(id Identity) error {
	defer i.lock().Unlock()
	m, err := sealed(i.Path, Mark{Identity: id, Complete: true})
	if err == nil && m.File != (File{}) {
		err = os.Chmod(i.Path, mode)
	}
	if err == nil {
		err = errors.Join(i.store.remember(Record{Path: i.Path, Guest: id.Guest}), remove(i.UndoPath()))
	}
	if err == nil {
		err = i.write(m)
	}
	if err != nil {
		return fmt.Errorf("mark image %s: %w", i.Path, err)
	}
	return nil
}

// Scratch creates an empty file with mode 0600 beside the image, and returns its path. qemu-img keeps the mode of an
// existing file. An image has one such file, so Scratch discards the previous one. It returns an error unless the file
// system has room for the disk.
func (i Image) Scratch() (string, error) {
	path := i.Path + ".bumpless-new"
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), remove(path)); err != nil {
		return "", err
	}
	if err := vm.Fits(vm.Disk{Path: path, SizeMiB: i.SizeMiB}); err != nil {
		if aside, _ := filepath.Glob(asidePattern(i.Path)); len(aside) > 0 { // the pattern is valid
			err = fmt.Errorf("%w; data that was set aside takes up space there: see `bumpless disk list`", err)
		}
		return "", err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if err != nil {
		return "", err
	}
	return path, f.Close()
}

// Create is like Scratch, but the file is an empty, sparse image of the disk's format and size. tool is the path of
// qemu-img.
func (i Image) Create(ctx context.Context, tool string) (string, error) {
	path, err := i.Scratch()
	if err != nil {
		return "", err
	}
	if i.Format != qcow2 {
		return path, os.Truncate(path, int64(i.SizeMiB)<<20)
	}
	create := exec.CommandContext(ctx, tool, "create", "-q", "-f", qcow2, path, fmt.Sprintf("%dM", i.SizeMiB))
	if out, err := create.CombinedOutput(); err != nil {
		return "", errors.Join(fmt.Errorf("qemu-img create: %w: %.200s", err, out), remove(path))
	}
	return path, nil
}

// Install atomically replaces the image with file, which is in the same directory and has the complete data of id. It
// treats the previous image as Receive does. The new mark is open, so a program may still be writing to file.
func (i Image) Install(file string, id Identity) error {
	a := i.lock()
	defer a.Unlock()
	if device, _ := vm.IsDevice(i.Path); device { // an error means that it is none
		return fmt.Errorf("disk %s is a block device, which cannot be replaced by a file", i.Path)
	}
	if _, err := i.makeWay(a, Want{Identity: id}); err != nil {
		return err
	}
	if err := i.install(file, Mark{Identity: id, Complete: true}); err != nil {
		return fmt.Errorf("replace image %s: %w", i.Path, err)
	}
	return nil
}

func (i Image) install(file string, m Mark) error {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	m.Open = true
	if m.File, err = i.guard(f); err != nil {
		return err
	}
	// The previous image may depend on the next mark, and is complete only with its undo file.
	if was := i.inspect().Mark; was.Site != "" {
		if _, err := os.Stat(i.UndoPath()); err == nil {
			was.Complete = false
		}
		if err := i.write(was); err != nil {
			return err
		}
	}
	err = errors.Join(f.Chmod(mode), remove(i.UndoPath()), i.store.remember(Record{Path: i.Path, Guest: m.Guest}),
		writeMark(i.nextMark(), m))
	if err == nil {
		err = rename(file, i.Path)
	}
	if err != nil {
		return err
	}
	return rename(i.nextMark(), i.mark())
}
