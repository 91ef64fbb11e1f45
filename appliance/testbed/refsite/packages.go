package refsite

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/flows/setup"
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

// install forms the site with `site create` and `site join`. The laptop's site file supplies the settings that real
// machines would not need, such as the test bed's watchdog.
func (p *Packages) install(ctx context.Context) error {
	s := p.site
	files, err := s.Centre.Files()
	errs := []error{err}
	for _, host := range Hosts {
		for name, content := range files {
			errs = append(errs, writeFile(p.disk(host, "files/"+name), []byte(content), 0o600))
		}
		errs = append(errs, p.ReplaceProgram(host, s.Binary), p.SetDiskWarnings(host, 0))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	site, err := p.create(ctx)
	if err != nil {
		return err
	}
	for i, join := range [][]string{{HostB}, {Witness, "--witness"}} {
		host, flags := join[0], join[1:]
		s.Secrets = append(s.Secrets, site.Tokens[i].Text)
		s.announce("%s# bumpless site join %s", host, strings.Join(append([]string{"TOKEN"}, flags...), " "))
		if _, err := p.setUp(ctx, host, append([]string{"site", "join", site.Tokens[i].Text}, flags...)...); err != nil {
			return err
		}
		if err := p.booted(host); err != nil {
			return err
		}
	}
	return s.logIn(ctx, site.Fingerprint)
}

// create runs `site create` on HostA. The host has no systemd, so the test bed starts the daemon, and the command is
// repeated until it has finished.
func (p *Packages) create(ctx context.Context) (setup.Result, error) {
	p.site.announce("%s# bumpless site create %s", HostA, siteName)
	args := []string{"site", "create", siteName, "--user", engineer, "--password-file", p.site.Laptop(passwordFile)}
	r, err := p.setUp(ctx, HostA, args...)
	if err == nil {
		err = p.booted(HostA)
	}
	for end := time.Now().Add(daemonTimeout); err == nil && r.Outcome == setup.Prepared && time.Now().Before(end); {
		time.Sleep(100 * time.Millisecond)
		r, err = p.setUp(ctx, HostA, args...)
	}
	if err == nil && len(r.Tokens) != 2 {
		err = fmt.Errorf("site create has ended with the outcome %s and %d tokens; want 2", r.Outcome, len(r.Tokens))
	}
	return r, err
}

// setUp runs `site create` or `site join` on a host.
func (p *Packages) setUp(ctx context.Context, host string, args ...string) (setup.Result, error) {
	out, err := p.site.Bed.Host(host).Exec(ctx, slices.Concat([]string{p.program(host)}, args, []string{
		"--host-file", testbed.HostFile, "--name", host, "--defaults", p.site.Laptop("site.yaml"), "--no-start", "--json",
	})...)
	var answer struct{ Setup setup.Result }
	if err == nil {
		err = json.Unmarshal(out, &answer)
	}
	return answer.Setup, err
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
