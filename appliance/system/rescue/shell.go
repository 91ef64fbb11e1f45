package rescue

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Idle is how long a shell stays open while nothing is typed or printed.
const Idle = 10 * time.Minute

// busybox provides the shell and its tools. toolsDir gets a symbolic link for each tool.
const busybox, toolsDir = "/usr/bin/busybox", "/run/rescue"

// Shell runs a root shell on the serial device and returns when the shell exits.
func Shell(device string) error {
	tty, err := os.OpenFile(device, os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return err
	}
	defer tty.Close()
	if err := setCookedMode(int(tty.Fd())); err != nil {
		return fmt.Errorf("prepare %s: %w", device, err)
	}
	if err := os.MkdirAll(toolsDir, 0o700); err != nil {
		return err
	}
	if out, err := exec.Command(busybox, "--install", "-s", toolsDir).CombinedOutput(); err != nil {
		return fmt.Errorf("busybox: %w: %s", err, out)
	}
	shell := exec.Command(busybox, "sh")
	shell.Dir = "/run"
	shell.Env = []string{"PATH=/usr/bin:/usr/sbin:" + toolsDir, "HOME=/run", "TERM=vt102", "PS1=rescue# "}
	shell.Stdin, shell.Stdout, shell.Stderr = tty, tty, tty
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true, Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // the kernel sends Pdeathsig when this thread exits
	defer runtime.UnlockOSThread()
	if err := shell.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	defer close(ended)
	go hangUpWhenIdle(tty, shell.Process, ended)
	return shell.Wait()
}

// setCookedMode enables line editing, echo and Ctrl-C on a serial port. It does not change the baud rate.
func setCookedMode(fd int) error {
	t, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return err
	}
	t.Iflag, t.Oflag = unix.ICRNL|unix.IXON, unix.OPOST|unix.ONLCR
	t.Lflag = unix.ISIG | unix.ICANON | unix.IEXTEN | unix.ECHO | unix.ECHOE | unix.ECHOK
	t.Cc[unix.VINTR], t.Cc[unix.VERASE], t.Cc[unix.VKILL], t.Cc[unix.VEOF] = 'C'-'@', 0x7f, 'U'-'@', 'D'-'@'
	t.Cc[unix.VMIN], t.Cc[unix.VTIME] = 1, 0
	return unix.IoctlSetTermios(fd, unix.TCSETS, t)
}

// hangUpWhenIdle sends SIGHUP to the shell once the serial port has had no input or output for the duration Idle. It
// uses the port's time stamps, which the kernel updates with a resolution of 8 s.
func hangUpWhenIdle(tty *os.File, shell *os.Process, ended <-chan struct{}) {
	for began := time.Now(); ; {
		select {
		case <-ended:
			return
		case <-time.After(10 * time.Second):
		}
		var s unix.Stat_t
		if err := unix.Fstat(int(tty.Fd()), &s); err != nil {
			return // the port has been closed
		}
		last := max(began.Unix(), s.Atim.Sec, s.Mtim.Sec)
		if time.Since(time.Unix(last, 0)) > Idle {
			_ = shell.Signal(syscall.SIGHUP) // an interactive shell forwards SIGHUP to its jobs
		}
	}
}
