package diskmark

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"bumpless/ha/replicated"
)

// Want is what the cluster state expects of a guest's images on one host. Package replicated has the rules.
type Want struct {
	Site  string // the site's name
	Host  string
	Guest replicated.Guest
}

// State is the result of comparing an image with its mark.
type State string

// The states of an image.
const (
	Intact     State = "intact"
	Incomplete State = "incomplete" // an unfinished copy
	Missing    State = "missing"
	Changed    State = "changed" // replaced or modified by another program
	Unmarked   State = "unmarked"
	Unreadable State = "unreadable"
)

// Finding describes an image. As an error, it reports that the image's state forbids an operation.
type Finding struct {
	Path  string
	State State
	Mark  Mark // zero if the image has no valid mark
	// Detail completes a sentence that starts with the image's name.
	Detail string
}

func (f *Finding) Error() string { return "image " + f.Path + " " + f.Detail }

// matches reports whether the image's mark describes this file.
func (f Finding) matches() bool { return f.State == Intact || f.State == Incomplete }

// Image returns the finding in the form that the rules of the named site take. A mark counts only if that site has
// written it for a local disk.
func (f Finding) Image(site string) replicated.Image {
	if f.Mark.Site != site || f.Mark.Disk == sharedID {
		return replicated.Image{Exists: f.State != Missing}
	}
	return replicated.Image{
		Exists:     true,
		ID:         f.Mark.Disk,
		Generation: f.Mark.Generation,
		Incomplete: !f.Mark.Complete,
		Changed:    f.State == Changed,
	}
}

// Fault returns the reason why the guest must not start on the image, or nil.
func (f Finding) Fault(w Want) *replicated.DiskFault {
	if f.State == Unreadable {
		return &replicated.DiskFault{Host: w.Host, Path: f.Path, Kind: replicated.ImageUnreadable, Detail: f.Detail}
	}
	fault := w.Guest.Disks.MayStart(f.Path, f.Image(w.Site))
	if fault != nil {
		fault.Host = w.Host
	}
	return fault
}

// Inspect compares the image with its mark. It changes nothing.
func (i Image) Inspect() Finding {
	defer i.lock().Unlock()
	return i.inspect()
}

func (i Image) inspect() Finding {
	var m Mark
	found := func(s State, format string, args ...any) Finding {
		return Finding{Path: i.Path, State: s, Mark: m, Detail: fmt.Sprintf(format, args...)}
	}
	f, err := os.Open(i.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return found(Missing, "does not exist")
	} else if err != nil {
		return found(Unreadable, "cannot be read: %v", err)
	}
	defer f.Close()
	now, err := describe(f)
	if err != nil {
		return found(Unreadable, "cannot be read: %v", err)
	}
	switch m, err = readMark(i.mark()); {
	case errors.Is(err, fs.ErrNotExist):
		return found(Unmarked, "has no mark")
	case errors.Is(err, errDamaged):
		return found(Unmarked, "has no valid mark: %v", err)
	case err != nil:
		return found(Unreadable, "has a mark that cannot be read: %v", err)
	}
	switch how, err := i.change(f, m, now); {
	case err != nil:
		return found(Unreadable, "cannot be read: %v", err)
	case how != "":
		return found(Changed, "was %s by another program", how)
	case !m.Complete:
		return found(Incomplete, "is an unfinished copy")
	}
	return found(Intact, "matches its mark")
}

// change returns a past participle that describes how the file differs from its mark, or "".
func (i Image) change(f *os.File, m Mark, now File) (string, error) {
	switch was := m.File; {
	case !m.Open && was.Bytes == now.Bytes && was.ModifiedNs == now.ModifiedNs:
		return "", nil // the inode may differ, as after `cp -a` of the image and its mark to a new file system
	case !was.same(now):
		return "replaced", nil
	case !m.Open:
		return "modified", nil
	case now.Bytes < was.Bytes:
		return "truncated", nil
	case was.Guard == 0 || i.Format == qcow2 && now.Bytes > was.Bytes:
		return "", nil // see pad
	}
	if intact, err := allocated(f, m.File.Guard); err != nil || intact {
		return "", err
	}
	return "overwritten", nil
}
