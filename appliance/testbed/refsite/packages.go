package refsite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/testbed"
)

// Packages are hosts on which the bumpless program is installed, as on Debian. Each is a set of Linux namespaces.
// The site uses the default timing.
type Packages struct{ site *Site }

// daemonTimeout bounds the start and the stop of a daemon.
const daemonTimeout = 30 * time.Second

func (p *Packages) settings() []string {
	return []string{
		"state_dir: " + testbed.DiskDir + "/state",
		"run_dir: " + testbed.RunDir + "/bumpless",
		"pki_dir: " + testbed.DiskDir + "/pki",
		"disk_dirs: [" + testbed.DiskDir + "]",
		"qemu: {accel: tcg}",
	}
}

func (p *Packages) hostSettings(host string) []string {
	lines := []string{"health_fixture: " + p.hardware(host)}
	if host != Witness {
		lines = append(lines, fmt.Sprintf("watchdog: {kind: power-strip, path: %s}", p.site.Bed.StripSocket(host)))
	}
	return lines
}

func (p *Packages) filesDir() string { return testbed.DiskDir + "/files" }

func (p *Packages) hardware(host string) string { return filepath.Join(p.site.Dir, "hardware", host) }

// disk returns the path of a file on the host's disk.
func (p *Packages) disk(host, name string) string {
	return filepath.Join(p.site.Bed.Host(host).Dir, name)
}

// program returns the path of the host's own copy of bumpless.
func (p *Packages) program(host string) string {
	return filepath.Join(p.site.Dir, "bin", host, "bumpless")
}

func (p *Packages) install(ctx context.Context) error {
	s := p.site
	files, err := s.Centre.Files()
	if err != nil {
		return err
	}
	for i, host := range Hosts {
		lanA, lanB := testbed.Address(i+1, testbed.LANA), testbed.Address(i+1, testbed.LANB)
		if _, err := s.Output(ctx, "", "pki", "host", "pki", host, lanA, lanB); err != nil {
			return err
		}
		for _, name := range []string{"ca.crt", host + ".crt", host + ".key"} {
			if err := copyFile(s.pki(name), p.disk(host, "pki/"+name), 0o600); err != nil {
				return err
			}
		}
		for name, content := range files {
			if err := writeFile(p.disk(host, "files/"+name), []byte(content), 0o600); err != nil {
				return err
			}
		}
		if err := p.ReplaceProgram(host, s.Binary); err != nil {
			return err
		}
		if err := p.SetDiskWarnings(host, 0); err != nil {
			return err
		}
		setup := []string{p.program(host), "setup", "--host-file", testbed.HostFile, s.Laptop("site.yaml")}
		if _, err := s.Bed.Host(host).Exec(ctx, setup...); err != nil {
			return err
		}
		if err := p.booted(host); err != nil {
			return err
		}
	}
	return nil
}

// PowerOn boots a host and starts its daemon.
func (p *Packages) PowerOn(host string) error {
	if err := p.site.Bed.Boot(host); err != nil {
		return err
	}
	return p.booted(host)
}

// booted connects the listener to the new bus port of a host, and starts the host's daemon.
func (p *Packages) booted(host string) error {
	if err := p.site.Bus.Watch(host, testbed.Port(host, testbed.Bus)); err != nil {
		return err
	}
	return p.StartDaemon(host)
}

// PowerCut kills all processes of the host.
func (p *Packages) PowerCut(host string) error { return p.site.Bed.PowerCut(host) }

// Wipe cuts the power of all hosts and deletes their files, except for the test bed's log. It then boots them without a
// daemon.
func (p *Packages) Wipe() error {
	var errs []error
	for _, host := range Hosts {
		errs = append(errs, p.PowerCut(host))
	}
	for _, host := range Hosts {
		files, err := os.ReadDir(p.disk(host, ""))
		for _, f := range files {
			if path := p.disk(host, f.Name()); path != p.Log(host) {
				errs = append(errs, os.RemoveAll(path))
			}
		}
		errs = append(errs, err, p.site.Bed.Boot(host))
	}
	return errors.Join(errs...)
}

// On reports whether the host has power. A host whose watchdog has expired stays off.
func (p *Packages) On(host string) bool { return p.site.Bed.Host(host).On() }

// Log returns the path of the daemon's log.
func (p *Packages) Log(host string) string { return p.disk(host, "daemon.log") }

// StartDaemon starts the host's daemon.
func (p *Packages) StartDaemon(host string) error {
	ctx, cancel := context.WithTimeout(context.Background(), daemonTimeout)
	defer cancel()
	_, err := p.site.Bed.Host(host).StartDaemon(ctx, p.program(host), "run", "--host-file", testbed.HostFile,
		"--host", host)
	return err
}

// StopDaemon stops the host's daemon as systemd does.
func (p *Packages) StopDaemon(host string) error {
	ctx, cancel := context.WithTimeout(context.Background(), daemonTimeout)
	defer cancel()
	return p.site.Bed.Host(host).StopDaemon(ctx)
}

// KillDaemon sends SIGKILL to the host's daemon. Nothing restarts it.
func (p *Packages) KillDaemon(host string) error {
	ctx, cancel := context.WithTimeout(context.Background(), daemonTimeout)
	defer cancel()
	return p.site.Bed.Host(host).KillDaemon(ctx)
}

// KillFrontends sends SIGKILL to the unprivileged children of the host's daemon, and returns their number.
func (p *Packages) KillFrontends(host string) (killed int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), daemonTimeout)
	defer cancel()
	// The host has its own process namespace. pkill exits with 1 if no process matches.
	out, err := p.site.Bed.Host(host).Exec(ctx, "sh", "-c", `pkill -KILL -c -f '^[^ ]*bumpless child ' || [ $? = 1 ]`)
	if err == nil {
		_, err = fmt.Sscan(string(out), &killed)
	}
	return killed, err
}

// ReplaceProgram installs the file binary as the host's bumpless, as dpkg does. Running processes keep the old file.
func (p *Packages) ReplaceProgram(host, binary string) error {
	return copyFile(binary, p.program(host), 0o755)
}

// SetDiskWarnings sets the critical warnings of the NVMe disk in the host's fake hardware.
func (p *Packages) SetDiskWarnings(host string, bits byte) error {
	return testbed.WriteDiskHealth(p.hardware(host), bits)
}

// copyFile replaces the file to by a copy of from, and creates its folder.
func copyFile(from, to string, mode os.FileMode) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return writeFile(to, content, mode)
}

// writeFile replaces the file to, and creates its folder.
func writeFile(to string, content []byte, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(to, content, mode)
}
