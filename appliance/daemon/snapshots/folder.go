package snapshots

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/vm"
)

// Suffixes of the files in a folder of snapshots.
const (
	dataSuffix    = ".raw"
	removedSuffix = ".removed"
	partialSuffix = ".partial"
)

const (
	// reserveBytes is the free space that snapshots leave to the other users of a file system.
	reserveBytes = 256 << 20
	// blockBytes is the unit in which a snapshot is copied. A block of zeros takes no space.
	blockBytes = 64 << 10
	// flushBytes is how much is written between two flushes, so that no guest's flush has to wait for more.
	flushBytes = 8 << 20
)

// folders holds the snapshots of one guest's disks on this host. Each disk has the folder IMAGE.snapshots/GUEST, with
// these files:
//
//	NAME@TIME.raw       the disk's content, as a sparse file that never changes
//	NAME@TIME.removed   an empty file, which keeps another server from sending the snapshot again
//	NAME@TIME.partial   a file under construction
type folders struct {
	guest string
	disks []vm.Disk
}

func (f folders) dir(disk string) string { return filepath.Join(disk+".snapshots", f.guest) }

func (f folders) path(s api.SnapshotFile, suffix string) string {
	return filepath.Join(f.dir(s.Disk), fmt.Sprintf("%s@%d%s", s.Name, s.AtMs, suffix))
}

// valid reports whether s, which another host has sent, can be a snapshot of one of the disks.
func (f folders) valid(s api.SnapshotFile) bool {
	return validName.MatchString(s.Name) && s.AtMs >= 0 &&
		slices.ContainsFunc(f.disks, func(d vm.Disk) bool { return d.Local && d.Path == s.Disk })
}

// parseName returns the snapshot that a file name stands for, and the name's suffix.
func parseName(disk, file string) (s api.SnapshotFile, suffix string, ok bool) {
	suffix = filepath.Ext(file)
	name, at, _ := strings.Cut(strings.TrimSuffix(file, suffix), "@")
	ms, err := strconv.ParseUint(at, 10, 63)
	ok = err == nil && validName.MatchString(name) && at == strconv.FormatUint(ms, 10)
	return api.SnapshotFile{Disk: disk, Name: name, AtMs: int64(ms)}, suffix, ok
}

// list returns the complete and the removed snapshots, oldest first.
func (f folders) list() (l api.SnapshotFiles, err error) {
	l.Guest = f.guest
	for _, d := range f.disks {
		entries, err := os.ReadDir(f.dir(d.Path))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return l, err
		}
		for _, e := range entries {
			switch s, suffix, ok := parseName(d.Path, e.Name()); {
			case ok && suffix == dataSuffix:
				l.Kept = append(l.Kept, s)
			case ok && suffix == removedSuffix:
				l.Removed = append(l.Removed, s)
			}
		}
	}
	l.Kept = without(l.Kept, l.Removed)
	slices.SortStableFunc(l.Kept, func(a, b api.SnapshotFile) int { return cmp.Compare(a.AtMs, b.AtMs) })
	return l, nil
}

func without(list []api.SnapshotFile, others ...[]api.SnapshotFile) []api.SnapshotFile {
	all := slices.Concat(others...)
	return slices.DeleteFunc(slices.Clone(list), func(s api.SnapshotFile) bool { return slices.Contains(all, s) })
}

// remove records that a snapshot is removed, and then deletes its data.
func (f folders) remove(s api.SnapshotFile) error {
	err := os.MkdirAll(f.dir(s.Disk), 0o700)
	if err == nil {
		err = atomicfile.Write(f.path(s, removedSuffix), nil, 0o600) // which follows no symbolic link
	}
	if err == nil {
		err = syncPath(f.dir(s.Disk))
	}
	if err == nil {
		err = os.Remove(f.path(s, dataSuffix))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// tidy deletes the partial files that a previous daemon has left. Nothing may be writing to the folders.
func (f folders) tidy() {
	for _, d := range f.disks {
		entries, _ := os.ReadDir(f.dir(d.Path)) // list reports an error
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), partialSuffix) {
				_ = os.Remove(filepath.Join(f.dir(d.Path), e.Name())) // it only takes up space
			}
		}
	}
}

// create adds all of the snapshots or none. fill writes the content of list[i] to an empty file.
func (f folders) create(list []api.SnapshotFile, fill func(i int, to *sparseFile) error) (err error) {
	var partial []string
	defer func() {
		for _, path := range partial {
			_ = os.Remove(path) // it has been renamed, unless there was an error
		}
	}()
	for i, s := range list {
		if err := os.MkdirAll(f.dir(s.Disk), 0o700); err != nil {
			return err
		}
		file, err := os.CreateTemp(f.dir(s.Disk), "*"+partialSuffix)
		if err != nil {
			return err
		}
		partial = append(partial, file.Name())
		if err := errors.Join(fill(i, &sparseFile{File: file}), file.Sync(), file.Close()); err != nil {
			return fmt.Errorf("disk %s: %w", s.Disk, err)
		}
	}
	for i, s := range list {
		if err := os.Rename(partial[i], f.path(s, dataSuffix)); err != nil {
			return err
		}
		dir := f.dir(s.Disk)
		if err := errors.Join(syncPath(dir), syncPath(filepath.Dir(dir)), syncPath(filepath.Dir(s.Disk))); err != nil {
			return err
		}
		if _, err := os.Lstat(f.path(s, removedSuffix)); err == nil { // it was removed while it was being copied
			_ = os.Remove(f.path(s, dataSuffix)) // list ignores it
		}
	}
	return nil
}

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// sparseFile is a snapshot under construction.
type sparseFile struct {
	*os.File
	unflushed int
}

// put writes a block. It fails before the file system is full.
func (f *sparseFile) put(block []byte, offset int64) error {
	if f.unflushed == 0 {
		if err := f.checkRoom(flushBytes); err != nil {
			return err
		}
	}
	if _, err := f.WriteAt(block, offset); err != nil {
		return err
	}
	if f.unflushed += len(block); f.unflushed < flushBytes {
		return nil
	}
	f.unflushed = 0
	err := f.Sync()
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // only spares the page cache
	return err
}

// checkRoom returns an error unless the file system has room for that many more bytes.
func (f *sparseFile) checkRoom(more int64) error {
	var fsys unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &fsys); err != nil {
		return err
	}
	if free := int64(fsys.Bavail) * fsys.Bsize; free-reserveBytes < more {
		return fmt.Errorf("only %d MiB are free in %s, and %d MiB must stay free: remove a snapshot, or free other space",
			free>>20, filepath.Dir(f.Name()), reserveBytes>>20)
	}
	return nil
}

// eachBlock calls put for each block of the first size bytes of from that is not all zeros. It reports the bytes that
// it has passed to progress.
func eachBlock(
	ctx context.Context, from io.ReaderAt, size int64, put func([]byte, int64) error, progress func(bytes int64),
) error {
	buffer, zeros := make([]byte, 16*blockBytes), make([]byte, blockBytes)
	for offset := int64(0); offset < size; {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		if f, isFile := from.(*os.File); isFile {
			data, err := f.Seek(offset, unix.SEEK_DATA)
			if errors.Is(err, unix.ENXIO) {
				break // the rest is a hole
			} else if err == nil {
				offset = data
			}
		}
		part := buffer[:min(int64(len(buffer)), size-offset)]
		if _, err := from.ReadAt(part, offset); err != nil {
			return err
		}
		for block := range slices.Chunk(part, blockBytes) {
			if !bytes.Equal(block, zeros[:len(block)]) {
				if err := put(block, offset); err != nil {
					return err
				}
			}
			offset += int64(len(block))
		}
		progress(offset)
	}
	return nil
}
