//go:build linux

package firmware

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/child"
)

// tpmLock is the file in tpmState that swtpm locks while it runs.
const tpmLock = ".lock"

// StartTPM starts swtpm, the TPM 2.0 emulator, for an instance of the guest. The emulator listens on socket, stores its
// state below dir, and exits with the instance's QEMU. For an incoming instance the stored state is deleted first,
// because the migration stream carries the current state.
//
// The emulator parses the guest's commands, so it runs as a user of its own and has no network. That user owns the
// folder tpmState, so root must open the files in it with openRegular.
func StartTPM(guest, dir, socket string, incoming bool) error {
	state := filepath.Join(dir, tpmState)
	if incoming {
		if err := os.RemoveAll(state); err != nil {
			return fmt.Errorf("delete the stale TPM state: %w", err)
		}
	}
	// The emulator's user may not enter the parent folders, so it gets the folder and the socket as descriptors.
	args := []string{"socket", "--tpm2", "--tpmstate", "dir=/proc/self/fd/3,mode=0600", "--ctrl", "type=unixio,fd=4",
		"--daemon", "--terminate"}
	user, credential := -1, (*syscall.Credential)(nil)
	if child.CanChangeUser() {
		user, credential = child.User(child.TPM, guest), &syscall.Credential{} // swtpm would keep root's groups
		args = append(args, "--runas", strconv.Itoa(user))
	}
	folder, err := openTPMState(state, user)
	if err != nil {
		return fmt.Errorf("prepare the guest's TPM directory: %w", err)
	}
	defer folder.Close()
	listener, err := listen(socket)
	if err != nil {
		return fmt.Errorf("create the socket of the guest's TPM: %w", err)
	}
	defer listener.Close()
	var out []byte
	for _, namespaces := range []uintptr{syscall.CLONE_NEWNET | syscall.CLONE_NEWIPC, 0} {
		cmd := exec.Command("swtpm", args...)
		cmd.ExtraFiles = []*os.File{folder, listener}
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: namespaces, Credential: credential}
		if out, err = cmd.CombinedOutput(); cmd.Process != nil { // otherwise the host may allow no namespaces
			break
		}
	}
	if err != nil {
		return fmt.Errorf("start the guest's TPM (swtpm; is its package installed?): %w: %.200s", err,
			bytes.TrimSpace(out))
	}
	return nil
}

// openTPMState creates the emulator's folder, gives the folder and its state to user, and opens the folder. The user -1
// leaves the owner unchanged.
func openTPMState(state string, user int) (*os.File, error) {
	if err := os.MkdirAll(state, 0o700); err != nil {
		return nil, err
	}
	// The lock file is created here, because swtpm would use mode 0640.
	for name, flag := range map[string]int{tpmLock: os.O_CREATE, filepath.Base(TPMFile): 0} {
		f, err := openRegular(filepath.Join(state, name), flag)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if err := errors.Join(f.Chown(user, user), f.Close()); err != nil {
			return nil, err
		}
	}
	if err := os.Chown(state, user, user); err != nil {
		return nil, err
	}
	return os.Open(state)
}

// openRegular opens a file for reading in a folder that an unprivileged user owns. It refuses a link, which could
// lead to a file of the host, and a FIFO, which would block.
func openRegular(path string, flag int) (*os.File, error) {
	f, err := os.OpenFile(path, flag|os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o600)
	if err != nil {
		return nil, err
	}
	var info unix.Stat_t
	if err = unix.Fstat(int(f.Fd()), &info); err == nil && (info.Mode&unix.S_IFMT != unix.S_IFREG || info.Nlink > 1) {
		err = fmt.Errorf("%s is not a regular file with one name", path)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// listen returns a listening unix socket that only root can connect to.
func listen(path string) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), path)
	if err = unix.Bind(fd, &unix.SockaddrUnix{Name: path}); err == nil {
		err = errors.Join(os.Chmod(path, 0o600), unix.Listen(fd, 1))
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// EndTPM stops a TPM emulator that QEMU never connected to.
func EndTPM(socket string) {
	const shutdown = "\x00\x00\x00\x03" // CMD_SHUTDOWN of swtpm_ioctls(3)
	c, err := net.Dial("unix", socket)
	if err != nil {
		return
	}
	defer c.Close()
	// An error means that the emulator has already exited.
	_ = c.SetDeadline(time.Now().Add(time.Second))
	_, _ = io.WriteString(c, shutdown)
	_, _ = c.Read(make([]byte, 4))
}

// TPMRuns reports whether a TPM emulator uses the state below dir. The emulator holds a lock on a file there.
func TPMRuns(dir string) bool {
	f, err := openRegular(filepath.Join(dir, tpmState, tpmLock), 0)
	if err != nil {
		return false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}

// TPMArguments returns the QEMU arguments for the TPM emulator at socket.
func TPMArguments(socket string) []string {
	return []string{"-chardev", "socket,id=tpm,path=" + socket, "-tpmdev", "emulator,id=tpm0,chardev=tpm", "-device",
		"tpm-crb,tpmdev=tpm0"}
}
