package replication

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/vm"
)

// lineage names the common history of the images on two hosts. While both hosts have the same lineage, the guest's
// host knows in which blocks the images may differ. Without it, they must be compared.
//
// A lineage only saves work. Whether an image may be started or overwritten is decided by its mark.
type lineage struct {
	ID string `json:"id"`
	// Session increases each time the replica's host opens the images, so that an older copy of them is recognised.
	Session uint64 `json:"session"`
}

// receipt is a host's note that its images of a guest have a lineage.
type receipt struct {
	Lineage lineage `json:"lineage"`
	// Peer is the host that has the other images.
	Peer string `json:"peer"`
	// Final is true if the guest has last run on these images. Otherwise they were its replica.
	Final bool `json:"final,omitempty"`
	// Open is true if the images are still being written, so that their sizes and times mean nothing.
	Open   bool    `json:"open,omitempty"`
	Stamps []stamp `json:"stamps"`
}

// continues reports whether the images that r describes are those that a peer knows by the lineage l. A replica's
// session can be ahead, because the reply that announced it may have been lost.
func (r *receipt) continues(l lineage) bool {
	return r != nil && r.Lineage.ID == l.ID &&
		(r.Lineage.Session == l.Session || r.Lineage.Session > l.Session && !r.Final)
}

// stamp identifies the content of an image file.
type stamp struct {
	Path       string `json:"path"`
	Inode      uint64 `json:"inode"`
	Bytes      int64  `json:"bytes"`
	ModifiedNs int64  `json:"mtime"` // Unix time in nanoseconds
	ChangedNs  int64  `json:"ctime"`
}

func stampOf(path string) (stamp, error) {
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		return stamp{}, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	if s.Mode&unix.S_IFMT != unix.S_IFREG {
		return stamp{Path: path}, nil
	}
	return stamp{Path: path, Inode: s.Ino, Bytes: s.Size, ModifiedNs: s.Mtim.Nano(), ChangedNs: s.Ctim.Nano()}, nil
}

// stamped returns r with the current stamps of the images at paths, or nil if an image is missing.
func (r receipt) stamped(paths []string) *receipt {
	r.Stamps = nil
	for _, path := range paths {
		s, err := stampOf(path)
		if err != nil {
			return nil
		}
		r.Stamps = append(r.Stamps, s)
	}
	return &r
}

// valid returns r if its images have not changed since it was made, and otherwise nil. A block device shows no changes,
// so only an open receipt is valid for it.
func (r *receipt) valid() *receipt {
	if r == nil || slices.ContainsFunc(r.Stamps, func(was stamp) bool {
		now, err := stampOf(was.Path)
		return err != nil || now.Inode != was.Inode || !r.Open && (now != was || now.Inode == 0)
	}) {
		return nil
	}
	return r
}

// covers reports whether r describes exactly the images at paths.
func (r *receipt) covers(paths []string) bool {
	return r != nil && slices.EqualFunc(r.Stamps, paths, func(s stamp, path string) bool { return s.Path == path })
}

// closedReceiptPath returns the path of the receipt of images that no program writes to. It is removed before the next
// write, because a power cut can reset a file's times.
func closedReceiptPath(s vm.Spec) string { return filepath.Join(s.StateDir, "replica-lineage.json") }

// storeClosed stores the receipt of images that no program writes to.
func storeClosed(s vm.Spec, r *receipt) error {
	if err := os.MkdirAll(s.StateDir, 0o700); err != nil {
		return err
	}
	return store(closedReceiptPath(s), r)
}

// maxFile is the maximum size in bytes of this package's JSON files.
const maxFile = 64 << 10

// load reads a JSON file. It returns nil if the file is missing or damaged.
func load[T any](path string) *T {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	var v T
	if json.NewDecoder(io.LimitReader(f, maxFile)).Decode(&v) != nil {
		return nil
	}
	return &v
}

// store writes a JSON file atomically and durably.
func store(path string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return atomicfile.Write(path, b, 0o600)
}

// remove durably removes a file, if it exists.
func remove(path string) error {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil // os.Remove would block on a frozen file system, and fail on a read-only one
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}
