package diskmark

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// Want is what the cluster state expects of an image.
type Want struct {
	// Identity has the newest generation, which is the one that is written to the mark.
	Identity
	// Oldest is the oldest generation that still counts as current on this host. It is lower than Generation while the
	// mark may lag behind the cluster state.
	Oldest uint64
}

// State is the result of comparing an image with a Want.
type State string

// The states of an image.
const (
	Current    State = "current"
	Old        State = "old"        // an earlier generation of the same disk, which a copy may overwrite
	Incomplete State = "incomplete" // an unfinished copy of the same disk
	Missing    State = "missing"
	Changed    State = "changed"  // replaced or modified by another program
	Diverged   State = "diverged" // of this site, but of another disk or of an unknown generation
	Unmarked   State = "unmarked" // without a mark, or with that of another site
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

// Err returns nil if the image is current, and otherwise f.
func (f Finding) Err() error {
	if f.State == Current {
		return nil
	}
	return &f
}

// Check compares the image with w. It changes nothing.
func (i Image) Check(w Want) Finding {
	defer i.lock().Unlock()
	return i.check(w)
}

// Inspect is like Check, but compares the image only with its own mark.
func (i Image) Inspect() Finding {
	defer i.lock().Unlock()
	return i.inspect()
}

func (i Image) check(w Want) Finding { return compare(i.inspect(), w) }

// compare refines the result of inspect by what the cluster state expects.
func compare(f Finding, w Want) Finding {
	switch m := f.Mark; {
	case m.Site == "":
	case m.Site != w.Site:
		f.State, f.Detail = Unmarked, fmt.Sprintf("belongs to guest %s of site %s", m.Guest, m.Site)
	case f.State == Changed:
	case m.Guest != w.Guest:
		f.State, f.Detail = Diverged, "belongs to guest "+m.Guest
	case m.Disk != w.Disk:
		f.State, f.Detail = Diverged, fmt.Sprintf("has the data of disk %s, but the guest's disk is %s", m.Disk, w.Disk)
	case m.Generation > w.Generation:
		f.State, f.Detail = Diverged,
			fmt.Sprintf("has generation %d, but the cluster knows only generation %d", m.Generation, w.Generation)
	case f.State == Current && m.Generation < w.Oldest:
		f.State, f.Detail = Old,
			fmt.Sprintf("is outdated: it has generation %d, and the current one is %d", m.Generation, w.Generation)
	}
	return f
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
	// Install writes the next mark before it renames the image.
	if m, err = readMark(i.nextMark()); err != nil || !m.File.same(now) {
		m, err = readMark(i.mark())
	}
	switch {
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
	return found(Current, "is current")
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
