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

	"golang.org/x/sys/unix"

	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
)

// Image is the image of a disk on this host. Its methods are safe for concurrent use. They block only on this image's
// file system and on the state directory's.
type Image struct {
	vm.Disk
	store Store
}

// inDev reports whether the image's path is in /dev, whose files are in memory and do not survive a reboot.
func (i Image) inDev() bool { return strings.HasPrefix(filepath.Clean(i.Path), "/dev/") }

// mark returns the path of the image's mark.
func (i Image) mark() string {
	if i.inDev() {
		return i.store.file(i.Path) + ".mark"
	}
	return i.Path + ".bumpless-mark"
}

// UndoPath returns the path of the file that keeps the image's previous blocks during a resynchronisation. This package
// only moves or removes that file when the image is set aside, replaced, adopted or deleted.
func (i Image) UndoPath() string { return strings.TrimSuffix(i.mark(), "mark") + "undo" }

// access serializes the operations on one image.
type access struct {
	sync.Mutex
	writers int // holds that have not been released
	scan    blankScan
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
	if err := os.MkdirAll(filepath.Dir(i.mark()), 0o700); err != nil {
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
	_ = i.store.remember(Entry{Path: i.Path, Guest: m.Guest}) // a full state directory must not stop a guest
	return i.write(m)
}

// identity returns the identity that w gives to the image.
func (i Image) identity(w Want) Identity {
	d := w.Guest.Disks
	disk, _ := d.Find(i.Path) // a mark without an id cannot be written
	return Identity{Site: w.Site, Guest: w.Guest.Name, Disk: disk.ID, Generation: max(d.Issued, d.Generation)}
}

// Open prepares the image for a start of its guest, and gives it the newest generation. Call release once the
// hypervisor has opened the image, or has failed to. The error is a *replicated.DiskFault if the guest must not start
// on the image.
func (i Image) Open(w Want) (release func(), err error) {
	a := i.lock()
	defer a.Unlock()
	if err := i.stamp(w, true); err != nil {
		return nil, err
	}
	return a.hold(), nil
}

// Advance gives the image the newest generation. The image may be in use. The error is as for Open.
func (i Image) Advance(w Want) error {
	defer i.lock().Unlock()
	return i.stamp(w, false)
}

func (i Image) stamp(w Want, open bool) (err error) {
	if err := i.store.mayWrite(i.Path); err != nil {
		return err
	}
	f := i.inspect()
	if fault := f.Fault(w); fault != nil {
		return fault
	}
	m, id := f.Mark, i.identity(w)
	known := f.matches() && m.Site == id.Site && m.Disk == id.Disk
	if known {
		id.Generation = max(id.Generation, m.Generation) // a claim does not have the newest generation
	} else if err = remove(i.UndoPath()); err == nil { // the cluster state has accepted a file that is new to this host
		err = i.restrict()
	}
	m.Identity, m.Complete = id, true
	switch {
	case err != nil:
	case open || !known:
		err = i.open(m)
	case m != f.Mark:
		err = i.write(m)
	}
	if err != nil {
		return fmt.Errorf("mark image %s: %w", i.Path, err)
	}
	return nil
}

// restrict gives the image mode 0600, unless it is a block device.
func (i Image) restrict() error {
	if device, err := vm.IsDevice(i.Path); device || err != nil {
		return err
	}
	return os.Chmod(i.Path, mode)
}

// Modify prepares an image that matches its mark for writing, and keeps its identity. Call it, Open or Receive before
// any program writes to an image. Call release once that program has opened the image, or has ended. The error is a
// *Finding if the image does not match its mark.
func (i Image) Modify() (release func(), err error) {
	if err := i.store.mayWrite(i.Path); err != nil {
		return nil, err
	}
	a := i.lock()
	defer a.Unlock()
	f := i.inspect()
	if !f.matches() {
		return nil, &f
	}
	if err := i.open(f.Mark); err != nil {
		return nil, fmt.Errorf("mark image %s: %w", i.Path, err)
	}
	return a.hold(), nil
}

// KeepOpen keeps Seal from the image until release is called, so that the caller may change the file's times even if
// the guest ends meanwhile. It returns nil if the image is sealed already, or does not match its mark.
func (i Image) KeepOpen() (release func()) {
	a := i.lock()
	defer a.Unlock()
	if f := i.inspect(); !f.matches() || !f.Mark.Open {
		return nil
	}
	return a.hold()
}

// Receive prepares the image as the target of a copy. Call release as for Modify, and Complete when the copy has
// finished.
//
// An image with only earlier data keeps its content, its generation and its completeness. The caller must keep an undo
// file while it overwrites a complete image. An image that may have other data is set aside. If there is then no image,
// Receive creates an empty, incomplete one with the qemu-img at tool, and returns created = true. Receive never changes
// the current data, or a file without a mark. It takes a block device without a mark only if that has nothing but
// zeros.
func (i Image) Receive(ctx context.Context, w Want, tool string) (release func(), created bool, err error) {
	if err := i.store.mayWrite(i.Path); err != nil {
		return nil, false, err
	}
	a := i.lock()
	defer a.Unlock()
	f := i.inspect()
	treatment, err := i.treatment(a, f, w)
	if treatment == replicated.Create && i.isDevice() {
		if err = i.scanDevice(ctx, a); err == nil { // the scan has released the lock meanwhile
			f = i.inspect()
			treatment, err = i.treatment(a, f, w)
		}
	}
	if err != nil {
		return nil, false, err
	}
	if a.writers == 0 && i.isWritten() {
		return nil, false, fmt.Errorf(
			"image %s on host %s %w: if the servers share its storage, it needs `kind: shared`",
			i.Path, w.Host, ErrBusy)
	}
	m := Mark{Identity: i.identity(w)}
	switch treatment {
	case replicated.Resynchronise:
		m = f.Mark
	case replicated.SetAside:
		reason := "it may have data that the guest's current disk lacks"
		if f.State == Changed {
			reason = "it " + f.Detail
		}
		_, err = i.setAside(a, f.Mark.Guest, reason)
	}
	if created = treatment != replicated.Resynchronise; created && err == nil {
		err = i.create(ctx, m, tool)
	}
	if err == nil {
		err = i.open(m)
	}
	if err != nil {
		return nil, false, fmt.Errorf("prepare image %s on host %s: %w", i.Path, w.Host, err)
	}
	return a.hold(), created, nil
}

// InTheWay returns an error if the file at the image's path is not an image of the site, so that Receive would refuse
// to replace it. It changes nothing.
func (i Image) InTheWay(w Want) error {
	a := i.lock()
	defer a.Unlock()
	if t, err := i.treatment(a, i.inspect(), w); t == replicated.KeepUnmarked {
		return err
	}
	return nil
}

func (i Image) treatment(a *access, f Finding, w Want) (replicated.Treatment, error) {
	switch t := w.Guest.MayOverwrite(w.Host, i.Path, f.Image(w.Site)); {
	case t == replicated.KeepCurrent:
		return t, fmt.Errorf("image %s on host %s has the current data of guest %s", i.Path, w.Host, w.Guest.Name)
	case f.State == Unreadable:
		return t, &f
	case t != replicated.Resynchronise && i.mayBeBlank(a):
		return replicated.Create, nil
	case t == replicated.KeepUnmarked && i.isDevice():
		return t, fmt.Errorf("the block device %s on host %s has data or is in use, and is never overwritten: "+
			"if its data is not needed, erase it with `blkdiscard --zeroout`", i.Path, w.Host)
	case t == replicated.KeepUnmarked:
		return t, fmt.Errorf("the file %s on host %s is not an image of this site, and is never overwritten: "+
			"remove it, or run `bumpless disk delete %[2]s %[1]s`, which sets it aside", i.Path, w.Host)
	default:
		return t, nil
	}
}

// isWritten reports whether a QEMU program has the image open for writing.
func (i Image) isWritten() bool {
	f, err := os.Open(i.Path)
	if err != nil {
		return false
	}
	defer f.Close()
	return vm.IsWritten(f)
}

// Complete records that a copy has made the image equal to the current data, and gives it the newest generation. The
// image may be in use. The caller must have flushed the data. The error is a *Finding if the image has been changed or
// replaced since Receive.
func (i Image) Complete(w Want) error {
	defer i.lock().Unlock()
	f, id := i.inspect(), i.identity(w)
	if !f.matches() {
		return &f
	}
	if f.Mark.Disk != id.Disk {
		return &Finding{Path: i.Path, State: Changed, Mark: f.Mark, Detail: "belongs to another disk"}
	}
	f.Mark.Identity, f.Mark.Complete = id, true
	return i.write(f.Mark)
}

// Seal records the final state of an image that is no longer written. It does nothing if the image is in use, sealed
// or changed. The caller must know that the guest has no instance on this host, because an instance that waits for
// a move holds no lock.
func (i Image) Seal() error {
	a := i.lock()
	defer a.Unlock()
	m, may := i.maySeal(a)
	if !may {
		return nil
	}
	f, err := os.Open(i.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Sync(); err != nil {
		return err
	}
	if m.File, err = describe(f); err != nil {
		return err
	}
	m.Open = false
	return i.write(m)
}

// MaySeal reports whether Seal would change the mark.
func (i Image) MaySeal() bool {
	a := i.lock()
	defer a.Unlock()
	_, may := i.maySeal(a)
	return may
}

func (i Image) maySeal(a *access) (Mark, bool) {
	f := i.inspect()
	return f.Mark, f.Mark.Open && f.matches() && f.Mark.Disk != sharedID && i.idle(a) == nil
}

func (i Image) scratch() string { return i.Path + ".bumpless-new" }

// Fits returns an error unless the file system has room for a new image beside the existing one.
func (i Image) Fits() error {
	err := vm.Fits(vm.Disk{Path: i.scratch(), SizeMiB: i.SizeMiB})
	if err != nil && len(i.SetAsideFiles()) > 0 {
		return fmt.Errorf("%w; data that was set aside takes up space there: see `bumpless disk list`", err)
	}
	return err
}

// Scratch creates an empty file with mode 0600 beside the image, and returns its path. qemu-img keeps the mode of an
// existing file. An image has one such file, so Scratch discards the previous one. It returns an error unless the file
// system has room for the disk. /dev never has.
func (i Image) Scratch() (string, error) {
	if i.inDev() {
		return "", vm.NoRoomError("an image file in /dev would be lost at a reboot: create the block device first")
	}
	if err := i.store.mayWrite(i.Path); err != nil {
		return "", err
	}
	path := i.scratch()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), remove(path)); err != nil {
		return "", err
	}
	if err := i.Fits(); err != nil {
		return "", err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if err != nil {
		return "", err
	}
	return path, f.Close()
}

// create creates an empty, sparse image with the mark m. The mark comes first, because a file without one is never
// replaced.
func (i Image) create(ctx context.Context, m Mark, tool string) error {
	if i.isDevice() {
		return nil
	}
	path, err := i.Scratch()
	if err != nil {
		return err
	}
	defer os.Remove(path)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	create := exec.CommandContext(ctx, tool, "create", "-q", "-f", qcow2, path, fmt.Sprintf("%dM", i.SizeMiB))
	if i.Format != qcow2 {
		err = f.Truncate(int64(i.SizeMiB) << 20)
	} else if out, failed := create.CombinedOutput(); failed != nil {
		err = fmt.Errorf("qemu-img create: %w: %.200s", failed, out)
	}
	if err != nil {
		return err
	}
	m.Open = true
	if m.File, err = describe(f); err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), remove(i.UndoPath()), i.write(m)); err != nil {
		return err
	}
	return rename(path, i.Path)
}

// Replace renames file, which is in the image's directory, to the image's path. It first sets aside any file that is
// there; see SetAside for guest and reason. The new image has no mark until the cluster state accepts it. file may be
// an image that was set aside.
func (i Image) Replace(file, guest, reason string) error {
	if err := i.store.mayWrite(i.Path); err != nil {
		return err
	}
	a := i.lock()
	defer a.Unlock()
	f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return err
	}
	if _, err = os.Lstat(i.Path); errors.Is(err, os.ErrNotExist) {
		err = i.forget()
	} else {
		_, err = i.setAside(a, guest, reason)
	}
	if err == nil {
		err = rename(file, i.Path)
	}
	if err != nil {
		return err
	}
	return i.store.Image(vm.Disk{Path: file}).forget()
}
