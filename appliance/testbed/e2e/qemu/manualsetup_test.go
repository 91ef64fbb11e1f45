package qemu

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/repo"
)

// TestE2ELongTheManualSetupWorks runs every command of the page, in order, with the files that the page shows.
//
// The test bed differs from real machines in three ways. All hosts share one root file system, so absolute paths are
// moved to the host's own disk. There is no KVM and no hardware watchdog. And there is no sshd or systemd, so the test
// provides scp and systemctl.
func TestE2ELongTheManualSetupWorks(t *testing.T) {
	page, err := os.ReadFile(repo.Path("appliance/docs/howto/install-manually.md"))
	must(t, err)
	hosts := []string{hostA, hostB, testbed.WitnessHost}
	bed := newBed(t, testbed.Options{Hosts: hosts})
	dir := filepath.Dir(bed.Host(hostA).Dir)
	r := pageReader{t: t, dir: dir, bed: bed}
	for _, host := range hosts {
		must(t, os.MkdirAll(filepath.Join(dir, host, "etc/bumpless/pki"), 0o700)) // as `make install` does
	}
	must(t, os.MkdirAll(filepath.Join(dir, "pc"), 0o700))

	commands := 0
	for _, block := range regexp.MustCompile("(?ms)^```(console|yaml) ?(.*?)\n(.*?)^```").FindAllStringSubmatch(
		string(page), -1) {
		if block[1] == "yaml" {
			r.save(block[2], block[3])
			continue
		}
		for line := range strings.Lines(block[3]) {
			prompt, command, _ := strings.Cut(strings.TrimSpace(line), " ")
			where := []string{prompt[:len(prompt)-1]}
			if prompt == "every-host#" {
				where = hosts
			}
			for _, machine := range where {
				r.run(machine, command)
			}
			commands++
		}
	}
	if commands < 11 {
		t.Errorf("found %d commands on the page; want at least 11", commands)
	}
}

// pageReader follows the page on a test bed.
type pageReader struct {
	t   *testing.T
	dir string // contains the disk of each host, and the working directory of the PC
	bed *testbed.Bed
}

var onHostDisk = strings.NewReplacer("/etc/bumpless", testbed.DiskDir+"/etc/bumpless")

// save writes a file on the simulated PC of the page's reader.
func (r pageReader) save(name, text string) {
	text = onHostDisk.Replace(text)
	if name == "site.yaml" {
		for _, host := range []string{hostA, hostB} {
			text = strings.Replace(text, "{kind: device}", "{kind: power-strip, path: "+r.bed.StripSocket(host)+"}", 1)
		}
		text += fmt.Sprintf("state_dir: %s/state\npki_dir: %[1]s/etc/bumpless/pki\nqemu: {accel: tcg}\n",
			testbed.DiskDir)
		text += "health: {thresholds: [{rule: disk_write, degraded: 0}]}\n"
	}
	must(r.t, os.WriteFile(filepath.Join(r.dir, "pc", name), []byte(text), 0o600))
}

// run runs a command on a host or on the PC, and ends the test if the command fails.
func (r pageReader) run(machine, command string) {
	ctx, cancel := context.WithTimeout(r.t.Context(), 3*time.Minute)
	defer cancel()
	program, hostFile := e2e.Program(e2e.Bumpless), testbed.DiskDir+"/etc/bumpless/host.yaml"
	if command == "systemctl enable --now bumpless" {
		_, err := r.bed.Host(machine).StartDaemon(ctx, program, "run", "--host-file", hostFile, "--host", machine)
		must(r.t, err)
		r.await(machine, "answer", func(api.Status) bool { return true })
		return
	}
	host, setup := r.bed.Host(machine), "cd "+testbed.DiskDir+"; export BUMPLESS_HOST_FILE="+hostFile
	if machine == "pc" {
		host = r.bed.Host(testbed.WitnessHost)
		setup = fmt.Sprintf(
			`cd %s/pc; scp() { to=${!#}; to=${to#root@}; path=${to#*:}; cp "${@:1:$#-1}" "%[1]s/${to%%%%:*}/${path#%s}"; }`,
			r.dir, testbed.DiskDir)
	}
	script := fmt.Sprintf("set -e; PATH=%s:$PATH; %s; %s", filepath.Dir(program), setup, onHostDisk.Replace(command))
	out, err := host.Exec(ctx, "bash", "-c", script)
	r.t.Logf("%s: %s\n%s", machine, command, out)
	must(r.t, err)
	if command == "bumpless init" { // "after a few seconds"
		for _, server := range []string{hostA, hostB} {
			r.await(server, "have a lease", func(s api.Status) bool { return e2e.Votes(s) == 3 && s.LeaseLeftS > 0 })
		}
	}
}

func (r pageReader) await(host, what string, ok func(api.Status) bool) {
	client := rpc.NewLocalClient(fmt.Sprintf("/proc/%d/root/run/bumpless/api.sock", r.bed.Host(host).PID()))
	waitFor(r.t, host+" to "+what, func() bool {
		s, err := api.GetStatus.Call(within(r.t), client, api.Nothing{})
		return err == nil && ok(s)
	})
}
