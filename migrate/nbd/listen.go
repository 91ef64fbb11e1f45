package nbd

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
)

// Listen listens on a unix socket for a guest's QEMU. QEMU does not run as root, so the socket is made accessible to
// the group that owns its directory. Listen first removes any socket that an earlier process left at path.
func Listen(path string) (*net.UnixListener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("listen for a disk's mirror: %w", err)
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("listen for a disk's mirror: %w", err)
	}
	folder, err := os.Stat(filepath.Dir(path))
	if err == nil {
		if owner, is := folder.Sys().(*syscall.Stat_t); is {
			err = errors.Join(os.Chown(path, -1, int(owner.Gid)), os.Chmod(path, 0o660))
		}
	}
	if err != nil {
		l.Close()
		return nil, fmt.Errorf("give QEMU access to the socket of a disk's mirror: %w", err)
	}
	return l, nil
}
