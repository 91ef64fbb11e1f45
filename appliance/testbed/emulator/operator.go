package emulator

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// operatorRole, passed as the first argument, makes BecomeOperator act as an operator's computer on a LAN.
const operatorRole = "operator-on-lan"

// operatorAddress is the address of the operator's computer in LAN A.
const operatorAddress = "10.77.1.99/24"

// Operator returns a command that runs in its own network namespace, connected to the LAN.
// The calling program must call BecomeOperator at its start.
func (l *LAN) Operator(command ...string) *exec.Cmd {
	port := l.path + "-operator"
	l.plug(port)
	c := exec.Command("/proc/self/exe", append([]string{operatorRole, l.path, port}, command...)...)
	c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if uid := os.Getuid(); uid != 0 {
		c.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		c.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: uid, Size: 1}}
		c.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	return c
}

// BecomeOperator runs the requested command and exits with its status, if this process was started by Operator.
// Otherwise it does nothing.
func BecomeOperator() {
	if len(os.Args) < 5 || os.Args[1] != operatorRole {
		return
	}
	err := operate(os.Args[2], os.Args[3], os.Args[4:])
	var ended *exec.ExitError
	if errors.As(err, &ended) {
		os.Exit(ended.ExitCode())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "operator:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func operate(lan, port string, command []string) error {
	tap, err := openTap("lan0")
	if err != nil {
		return err
	}
	for _, args := range [][]string{
		{"link", "set", "lo", "up"},
		{"address", "add", operatorAddress, "dev", "lan0"},
		{"link", "set", "lan0", "up"},
	} {
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %v: %w: %s", args, err, out)
		}
	}
	// Use two sockets. Sending needs a connected socket, because only that blocks until the receiver has room.
	// But a connected socket cannot receive from other senders.
	for _, path := range []string{port, port + sendingSuffix} {
		_ = os.Remove(path) // left over from the previous command
	}
	in, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: port, Net: "unixgram"})
	if err != nil {
		return err
	}
	out, err := net.DialUnix("unixgram",
		&net.UnixAddr{Name: port + sendingSuffix, Net: "unixgram"}, &net.UnixAddr{Name: lan, Net: "unixgram"})
	if err != nil {
		return err
	}
	go pass(in.Read, tap.Write)
	go pass(tap.Read, out.Write)
	c := exec.Command(command[0], command[1:]...)
	c.Stdin, c.Stdout, c.Stderr = os.Stdin, os.Stdout, os.Stderr
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // Pdeathsig fires when this thread exits
	return c.Run()
}

// pass forwards frames from read to write until read fails.
func pass(read, write func([]byte) (int, error)) {
	frame := make([]byte, 64<<10)
	for {
		n, err := read(frame)
		if err != nil {
			return
		}
		_, _ = write(frame[:n]) // a frame may be lost
	}
}

func openTap(name string) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("make tap %s: /dev/net/tun: %w", name, err)
	}
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("make tap %s: %w", name, err)
	}
	// Wrap the descriptor only now. Go polls with epoll, which never reports a tap that was added before TUNSETIFF.
	return os.NewFile(uintptr(fd), name), nil
}
