package fake

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/support/doctor"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// findings runs `bumpless doctor` on a host and returns its problems as "SEVERITY text". It omits those that every
// test bed has: the machine's clock and kernel, emulated guests, and the CA key being on the hosts.
// mounts are mount commands that apply only to the doctor, because they would hide the Raft log from the daemon.
func (c *fakeCluster) findings(host string, mounts ...string) (list []string) {
	c.t.Helper()
	// The doctor exits with a non-zero status when it finds a problem.
	script := append(mounts, c.Options().Binary+" --json doctor --site "+c.SiteFile(), "true")
	out, err := c.Bed.Host(host).Exec(within(c.t), "unshare", "--mount", "sh", "-c", strings.Join(script, "; "))
	must(c.t, err)
	var answer struct{ Report doctor.Report }
	if err := json.Unmarshal(out, &answer); err != nil || answer.Report.Host != host {
		c.t.Fatalf("doctor on %s: %v: %s", host, err, out)
	}
	for _, f := range answer.Report.Findings {
		usual := f.Summary == "the clock is not synchronised" || f.Summary == "qemu.accel is tcg" ||
			strings.HasPrefix(f.Summary, "the private key of the site's CA") ||
			strings.HasPrefix(f.Summary, "the kernel has no control groups") ||
			strings.HasPrefix(f.Summary, "a small synced write") // depends on the load on this machine's disk
		if f.Severity != doctor.OK && !usual {
			list = append(list, string(f.Severity)+" "+f.Summary)
		}
	}
	return list
}

func TestE2EDoctorReportsExactlyTheRealProblems(t *testing.T) {
	e2e.OnDisk(t) // the doctor reports a state folder on a tmpfs
	initrd := ""
	c := newFakeCluster(t, func(o *ClusterOptions) {
		initrd = filepath.Join(o.Dir, "initrd")
		must(t, os.WriteFile(initrd, []byte{0}, 0o600))
		o.Kernel, o.Initrd = o.Binary, initrd
	})
	on := func(host, script string) {
		t.Helper()
		_, err := c.Bed.Host(host).Exec(within(t), "sh", "-c", script)
		must(t, err)
	}
	for _, host := range []string{hostA, hostB, WitnessHost} {
		if host != WitnessHost {
			on(host, "ip link set "+BusBridge+" type bridge group_fwd_mask 0x4000")
		}
		_, err := c.Wait(time.Minute, host+" to have a leader and a lease, and nothing to warn of",
			func(s api.Status) bool {
				return s.Host == host && s.Leader != "" && (s.LeaseLeftS > 0 || host == WitnessHost) &&
					len(s.Alarms) == 0
			})
		must(t, err)
		if found := c.findings(host); len(found) > 0 {
			t.Errorf("findings on the healthy host %s = %q; want none", host, found)
		}
	}

	console := c.Console(hostA).Device()
	must(t, os.Remove(initrd))
	must(t, os.Chmod(filepath.Join(c.PKIDir(), hostA+".key"), 0o644))
	must(t, IP("link set", Port(hostB, LANA), "mtu 1400"))
	must(t, c.Bed.Host(WitnessHost).KillDaemon(within(t)))
	on(hostA, "ip link set "+BusBridge+" type bridge stp_state 1 forward_delay 1500 group_fwd_mask 0")
	on(hostA, "ip address flush dev "+LANB)
	on(hostA, "sleep 60 <"+console+" >/dev/null 2>&1 &")

	found := c.findings(hostA, "mount -t tmpfs none "+DiskDir+"/state")
	// The daemon may or may not have noticed the bridge and the initrd yet.
	bridgeAlarms := regexp.MustCompile(`^warning these alarms stand:( (bridge\.setup|guest\.no-reserve) \S+)+$`)
	found = slices.DeleteFunc(found, bridgeAlarms.MatchString)
	want := []string{
		"critical guest prot1: initrd " + initrd,
		"critical packets of 1500 bytes to host host-b over LAN A (10.77.1.2) are lost; packets of 1400 bytes pass",
		"critical state_dir " + DiskDir + "/state is on a file system that may lose its data at a reboot (tmpfs)",
		"critical bridge br-bus runs STP with a forward delay of 15s",
		"warning bridge br-bus blocks PTP's peer delay messages",
		"warning no interface has the address 10.77.2.1 (LAN B)",
		"warning " + c.PKIDir() + "/host-a.key can be read by others",
		"warning serial port " + console + " is used by sleep (process",
		"not-checked the daemon of host witness",
		"not-checked the dates of witness",
	}
	for _, w := range want {
		if !slices.ContainsFunc(found, func(f string) bool { return strings.HasPrefix(f, w) }) {
			t.Errorf("no finding %q", w)
		}
	}
	if len(found) != len(want) || t.Failed() {
		t.Errorf("findings are %q; want %d", found, len(want))
	}
}
