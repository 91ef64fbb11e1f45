package diskmark

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/atomicfile"
)

const (
	mode  = 0o600 // of every file with a guest's data
	qcow2 = "qcow2"
)

// describe returns the File of an image, without a guard.
func describe(f *os.File) (File, error) {
	var s unix.Statx_t
	err := unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BASIC_STATS|unix.STATX_BTIME, &s)
	switch {
	case err != nil:
		return File{}, err
	case s.Mode&unix.S_IFMT == unix.S_IFBLK:
		return File{}, nil
	case s.Mode&unix.S_IFMT != unix.S_IFREG:
		return File{}, errors.New("it is neither a regular file nor a block device")
	}
	ns := func(t unix.StatxTimestamp) int64 { return t.Sec*1e9 + int64(t.Nsec) }
	file := File{Inode: s.Ino, ModifiedNs: ns(s.Mtime), Bytes: int64(s.Size)}
	if s.Mask&unix.STATX_BTIME != 0 {
		file.BornNs = ns(s.Btime)
	}
	return file, nil
}

// same reports whether f and o describe the same inode. File systems reuse the numbers of deleted inodes.
func (f File) same(o File) bool {
	return f.Inode == o.Inode && (f.BornNs == o.BornNs || f.BornNs == 0 || o.BornNs == 0)
}

const guardBytes = 4096

// guard allocates the guard of an image, flushes the file, and returns its File. The image gets no guard if its file
// system is full or does not support one.
func (i Image) guard(f *os.File) (File, error) {
	file, err := describe(f)
	if err != nil || file == (File{}) {
		return file, err
	}
	size := max(file.Bytes, int64(i.SizeMiB)<<20)
	if padded := i.pad(); file.Bytes < padded {
		if err := f.Truncate(padded); err != nil {
			return file, err
		}
		size = padded
	}
	offset := (size>>30 + 2) << 30 // the same at each start, and clear of the space that is reserved for the disk
	guarded, noFiemap := allocated(f, offset)
	if !guarded && noFiemap == nil {
		guarded = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, offset, guardBytes) == nil
	}
	if err := f.Sync(); err != nil {
		return file, err
	}
	if file, err = describe(f); guarded {
		file.Guard = offset
	}
	return file, err
}

// pad returns the size in bytes to which the image file is extended, sparsely, before it is written. ext4 frees the
// guard if a write that extends a file fails or is cut short by a power cut. A qcow2 file therefore gets the size that
// it needs when it is full. If snapshots extend it further, a missing guard proves nothing.
func (i Image) pad() int64 {
	if i.Format != qcow2 {
		return 0
	}
	size := int64(i.SizeMiB) << 20
	return size + size/512 + 1<<20
}

// allocated reports whether the file has a block at offset (Linux, Documentation/filesystems/fiemap.rst).
func allocated(f *os.File, offset int64) (bool, error) {
	var fsys unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &fsys) == nil && fsys.Type == unix.TMPFS_MAGIC { // which has pages instead of blocks
		var pages unix.Cachestat_t
		err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{Off: uint64(offset), Len: guardBytes}, &pages, 0)
		return pages.Cache+pages.Evicted > 0, err
	}
	const ioctlFiemap = 0xc020660b
	request := struct {
		start, length           uint64
		flags, mapped, count, _ uint32
	}{start: uint64(offset), length: guardBytes}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ioctlFiemap, uintptr(unsafe.Pointer(&request))); errno != 0 {
		return false, fmt.Errorf("FIEMAP: %w", errno)
	}
	return request.mapped > 0, nil
}

// rename durably renames a file within its directory.
func rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(to))
}

// remove durably removes a file, if it exists.
func remove(path string) error {
	if err := os.Remove(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}
