package backup

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"runtime"
)

// Store is a directory with backups. Names are relative to it.
type Store interface {
	// Read returns the content of a file. A file of more than limit bytes gives ErrDamaged.
	Read(name string, limit int64) ([]byte, error)
	// Write replaces a file atomically and durably. It creates missing directories.
	Write(name string, content []byte) error
	// List returns the files of a directory. A missing directory is empty.
	List(dir string) ([]fs.FileInfo, error)
	Remove(name string) error
	Close() error
}

// ErrDamaged is wrapped by the errors that show that a stored backup is changed or incomplete.
var ErrDamaged = errors.New("the backup is damaged")

// partial is the suffix of a file that is being written.
const partial = ".partial"

// directory is a Store in a local directory.
type directory struct{ *os.Root }

// OpenDir returns the Store in a directory. The directory must exist, so that a missing mount is an error.
func OpenDir(dir string) (Store, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, fmt.Errorf("open the backup directory: %w", err)
	}
	return directory{root}, nil
}

func (d directory) Read(name string, limit int64) ([]byte, error) {
	f, err := d.Open(name)
	if err != nil {
		return nil, err
	}
	return readAll(f, name, limit)
}

// readAll reads and closes a file of at most limit bytes.
func readAll(f fs.File, name string, limit int64) ([]byte, error) {
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if info.Size() < 0 || info.Size() > limit {
		return nil, fmt.Errorf("%w: %s has %d bytes, want at most %d", ErrDamaged, name, info.Size(), limit)
	}
	b := make([]byte, info.Size())
	if _, err := io.ReadFull(f, b); err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return b, nil
}

func (d directory) Write(name string, content []byte) error {
	if err := d.MkdirAll(path.Dir(name), 0o700); err != nil {
		return err
	}
	f, err := d.OpenFile(name+partial, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, d.Remove(name+partial))
	}
	return d.rename(name+partial, name)
}

// rename renames a file durably.
func (d directory) rename(from, to string) error {
	if err := d.Rename(from, to); err != nil {
		return err
	}
	dir, err := d.Open(path.Dir(to))
	if err != nil {
		return err
	}
	if runtime.GOOS == "windows" { // which cannot flush a directory
		return dir.Close()
	}
	return errors.Join(dir.Sync(), dir.Close())
}

func (d directory) List(dir string) ([]fs.FileInfo, error) {
	f, err := d.Open(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.Readdir(0)
}
