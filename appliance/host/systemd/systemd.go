// Package systemd makes the lasting changes that a new host needs on a general-purpose Linux system. Each change is a
// file of its own, so no file of the administrator is edited. Each function can be repeated.
package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/host/discover"
)

// System is an operating system that systemd manages.
type System struct {
	root      string
	run       func(*exec.Cmd) ([]byte, error)
	watchdogs func() []discover.Watchdog
}

// Local returns the system on which this process runs.
func Local() System { return System{"/", (*exec.Cmd).CombinedOutput, discover.Watchdogs} }

// Check returns an error unless systemd runs this system (sd_booted(3)).
func (s System) Check() error {
	if _, err := os.Stat(filepath.Join(s.root, "run/systemd/system")); err != nil {
		return errors.New("systemd does not run this machine: add --no-start, and then start `bumpless run` yourself")
	}
	return nil
}

// LoadSoftdog loads the kernel's software watchdog now and before each start of the daemon, and returns its device.
//
// The daemon's unit loads the module. systemd-modules-load would skip it where the distribution has blacklisted it.
func (s System) LoadSoftdog(ctx context.Context) (path string, err error) {
	if err := s.command(exec.CommandContext(ctx, "modprobe", "softdog")); err != nil {
		return "", fmt.Errorf("load softdog: %w", err)
	}
	for _, w := range s.watchdogs() {
		if w.Software || w.Identity == "" { // some kernels report no identity
			return w.Path, s.dropIn("softdog", "[Service]\nExecStartPre=-modprobe softdog\n")
		}
	}
	return "", errors.New("softdog is loaded, but has no device in /dev; a container cannot be a server")
}

// Start starts the daemon as the named host, now and at each boot. It restarts a running daemon, which stops no guest.
func (s System) Start(ctx context.Context, host, hostFile string) error {
	if err := s.Check(); err != nil {
		return err
	}
	hostFile, err := filepath.Abs(hostFile)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("[Service]\nEnvironment=%q %q\n", "HOST="+host, "HOST_FILE="+hostFile)
	if err := s.dropIn("host", strings.ReplaceAll(text, "%", "%%")); err != nil {
		return err
	}
	for _, args := range [][]string{{"daemon-reload"}, {"enable", unit}, {"restart", unit}} {
		if err := s.command(exec.CommandContext(ctx, "systemctl", args...)); err != nil {
			return fmt.Errorf("%w; `journalctl -u bumpless` shows the daemon's log", err)
		}
	}
	return nil
}

const unit = "bumpless.service"

// dropIn writes a file that extends the daemon's unit.
func (s System) dropIn(name, text string) error {
	dir := filepath.Join(s.root, "etc/systemd/system", unit+".d")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, "50-"+name+".conf"),
		[]byte("# Written by `bumpless site create` or `bumpless site join`.\n"+text), 0o644)
}

func (s System) command(cmd *exec.Cmd) error {
	if out, err := s.run(cmd); err != nil {
		return fmt.Errorf("%s: %w: %.500s", strings.Join(cmd.Args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
