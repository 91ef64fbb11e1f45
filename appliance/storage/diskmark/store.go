package diskmark

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/vm"
)

// Store has the entries of the files with guests' data on this host.
type Store struct {
	dir string
	// mayWrite returns an error unless this host may write an image at path.
	mayWrite func(path string) error
}

// In returns the Store of the host with the given directories. It changes no file outside their disk_dirs.
func In(site config.Site) Store {
	return Store{filepath.Join(site.StateDir, "marks"), site.CheckDiskPath}
}

// Image returns the image of a disk.
func (s Store) Image(d vm.Disk) Image { return Image{d, s} }

// Entry describes an image that was marked or set aside.
type Entry struct {
	Path  string `json:"path"`
	Guest string `json:"guest"`
	// Reason is why the file was set aside, and AtMs is when, as Unix time in milliseconds. Both are zero for an image
	// that is still at its disk's path.
	Reason string `json:"reason,omitempty"`
	AtMs   int64  `json:"at_ms,omitempty"`
}

// file returns the path, without an extension, of the files that the store has about the file at path.
func (s Store) file(path string) string {
	return filepath.Join(s.dir, fmt.Sprintf("%.12x", sha256.Sum256([]byte(filepath.Clean(path)))))
}

func (s Store) remember(r Entry) error {
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	path := s.file(r.Path) + ".json"
	if was, err := os.ReadFile(path); err == nil && string(was) == string(b) {
		return nil
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, b, mode)
}

// Entries returns all entries, sorted by path. It reads only the state directory, so a file may no longer exist.
func (s Store) Entries() (list []Entry, err error) {
	files, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range files {
		if filepath.Ext(e.Name()) != ".json" {
			continue
		}
		var r Entry
		b, failed := os.ReadFile(filepath.Join(s.dir, e.Name()))
		if failed == nil {
			failed = json.Unmarshal(b, &r)
		}
		if failed == nil {
			list = append(list, r)
		} else if !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, fmt.Errorf("read entry %s: %w", e.Name(), failed))
		}
	}
	slices.SortFunc(list, func(a, b Entry) int { return cmp.Compare(a.Path, b.Path) })
	return list, err
}

const asideInfix = ".bumpless-aside-"

var globSpecial = regexp.MustCompile(`[*?[\\]`)

// SetAsideFiles returns the files that were set aside from the image's path. Unlike Store.Entries, it also finds them
// after the loss of the state directory.
func (i Image) SetAsideFiles() []string {
	pattern := globSpecial.ReplaceAllString(i.Path, `\$0`) + asideInfix + "*[0-9Z]"
	list, _ := filepath.Glob(pattern) // the pattern is valid
	return list
}

// SetAside renames the file at the image's path and its mark, and returns the file's entry. reason completes the
// sentence "The file was set aside because". The error wraps ErrBusy if the image is in use.
func (i Image) SetAside(guest, reason string) (Entry, error) {
	a := i.lock()
	defer a.Unlock()
	return i.setAside(a, guest, reason)
}

func (i Image) setAside(a *access, guest, reason string) (Entry, error) {
	if err := i.store.mayWrite(i.Path); err != nil {
		return Entry{}, err
	}
	if device, err := vm.IsDevice(i.Path); err != nil {
		return Entry{}, err
	} else if device {
		return Entry{}, fmt.Errorf("block device %s cannot be set aside: copy its data elsewhere, "+
			"then erase it with `blkdiscard --zeroout`", i.Path)
	}
	if err := i.idle(a); err != nil {
		return Entry{}, err
	}
	now := time.Now().UTC()
	name := i.Path + asideInfix + now.Format("20060102T150405Z")
	r := Entry{Path: name, Guest: guest, Reason: reason, AtMs: now.UnixMilli()}
	for n := 2; ; n++ {
		if _, err := os.Lstat(r.Path); err != nil { // the rename reports any error other than a missing file
			break
		}
		r.Path = fmt.Sprintf("%s-%d", name, n)
	}
	err := errors.Join(i.store.remember(r), os.Chmod(i.Path, mode))
	if err == nil {
		err = rename(i.Path, r.Path)
	}
	if err != nil {
		return Entry{}, fmt.Errorf("set aside %s: %w", i.Path, err)
	}
	aside := i.store.Image(vm.Disk{Path: r.Path})
	for from, to := range map[string]string{i.mark(): aside.mark(), i.UndoPath(): aside.UndoPath()} {
		if err := rename(from, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return r, fmt.Errorf("set aside %s: %w", from, err)
		}
	}
	return r, i.forget()
}

// Unmark makes the image a file without a mark, which a new guest may use.
func (i Image) Unmark() error {
	if err := i.store.mayWrite(i.Path); err != nil {
		return err
	}
	defer i.lock().Unlock()
	return i.forget()
}

// forget removes the mark, the undo file and the entry of an image.
func (i Image) forget() error {
	return errors.Join(remove(i.mark()), remove(i.UndoPath()), remove(i.store.file(i.Path)+".json"))
}

// Delete deletes the file at the image's path, its mark and its entry. It does not erase a block device. The caller
// must have a user's confirmation. The error wraps ErrBusy if the image is in use.
func (i Image) Delete() error {
	if err := i.store.mayWrite(i.Path); err != nil {
		return err
	}
	a := i.lock()
	defer a.Unlock()
	if err := i.idle(a); err != nil {
		return err
	}
	if device, _ := vm.IsDevice(i.Path); !device { // an error means that it is none
		if err := errors.Join(remove(i.Path), remove(i.scratch())); err != nil {
			return err
		}
	}
	return i.forget()
}
