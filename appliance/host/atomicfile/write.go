// Package atomicfile replaces files atomically. After a power cut, a file has either its old or its new content,
// and is never empty or partly written.
package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// Write atomically creates or replaces the file at path. It writes to path.new and syncs that file before the
// rename, because the rename could otherwise reach the disk before the data. The temporary name is fixed, so the
// next Write overwrites anything that a power cut left behind. Do not call Write concurrently for the same path.
func Write(path string, data []byte, mode os.FileMode) error {
	fresh := path + ".new"
	// Never open an existing file: in a folder that another user owns, it could be a link to any file of the host.
	_ = syscall.Unlink(fresh) // if the file stays, the next call fails
	f, err := os.OpenFile(fresh, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(fresh, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(fresh))
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir flushes a directory to disk, which makes the creation, renaming or removal of its files durable.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil // Windows cannot flush a directory
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
