package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/image/build"
)

// programs is the directory of Xen's tools.
const programs = "/usr/lib/xen-4.17/bin/"

// boot initializes dom0 far enough for xl to work.
func boot() error {
	for _, m := range [][2]string{
		{"proc", "/proc"}, {"sysfs", "/sys"}, {"devtmpfs", "/dev"},
		{"devpts", "/dev/pts"}, {"tmpfs", "/run"}, {"tmpfs", "/tmp"},
	} {
		if err := mount(m[0], m[1]); err != nil {
			return err
		}
	}
	if err := useConsole(); err != nil {
		return err
	}
	os.Setenv("PATH", programs[:len(programs)-1]+":/usr/sbin:/usr/bin:/sbin:/bin")
	os.Setenv("HOME", "/root")
	if err := loadDrivers(); err != nil {
		return err
	}
	if err := mount("xenfs", "/proc/xen"); err != nil {
		return err
	}
	name, err := setting("host")
	if err != nil {
		return err
	}
	for _, dir := range []string{
		"/var/lib/xen", "/var/lib/xenstored", "/var/log/xen/console", "/run/xen", "/run/xenstored", "/root",
	} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	// Xen's block hotplug script needs /dev/stdin, which udev would normally create.
	if err := errors.Join(os.Symlink("/run", "/var/run"), os.Symlink("/proc/self/fd/0", "/dev/stdin")); err != nil {
		return err
	}
	return errors.Join(unix.Sethostname([]byte(name)), commands(
		"/bin/busybox --install -s /bin",
		"ip link set lo up",
		"ip address add 10.0.2.15/24 dev eth0",
		"ip link set eth0 up",
		"xenstored --pid-file /run/xenstored.pid",
		"xen-init-dom0",
		"xenconsoled --log=guest --log-dir=/var/log/xen/console",
	))
}

func mount(kind, at string) error {
	if err := os.MkdirAll(at, 0o755); err != nil {
		return err
	}
	if err := unix.Mount(kind, at, kind, 0, ""); err != nil && !errors.Is(err, unix.EBUSY) {
		return fmt.Errorf("mount %s: %w", at, err)
	}
	return nil
}

// useConsole connects the standard streams to /dev/console. The kernel could not do it, because /dev was empty at boot.
func useConsole() error {
	console, err := os.OpenFile("/dev/console", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	for fd := range 3 {
		if err := unix.Dup2(int(console.Fd()), fd); err != nil {
			return err
		}
	}
	return nil
}

func loadDrivers() error {
	list, err := os.ReadFile("/" + build.ModulesList)
	if err != nil {
		return err
	}
	for path := range strings.FieldsSeq(string(list)) {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		err = unix.FinitModule(int(f.Fd()), "", 0)
		f.Close()
		if err != nil && !errors.Is(err, unix.EEXIST) {
			fmt.Printf("dom0: load %s: %v\n", path, err) // not fatal: xl reports a driver that it needs
		}
	}
	return nil
}

// setting returns the value of NAME=VALUE on the kernel command line.
func setting(name string) (string, error) {
	line, err := os.ReadFile("/proc/cmdline")
	if err != nil {
		return "", err
	}
	for word := range strings.FieldsSeq(string(line)) {
		if value, ok := strings.CutPrefix(word, name+"="); ok {
			return value, nil
		}
	}
	return "", fmt.Errorf("the kernel's command line has no %s=", name)
}

func commands(lines ...string) error {
	for _, line := range lines {
		words := strings.Fields(line)
		c := exec.Command(words[0], words[1:]...)
		c.Stdout, c.Stderr = os.Stdout, os.Stderr
		if err := c.Run(); err != nil {
			return fmt.Errorf("%s: %w", line, err)
		}
	}
	return nil
}
