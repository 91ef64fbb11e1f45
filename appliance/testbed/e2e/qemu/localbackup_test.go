package qemu

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
)

// A local backup taken while the guest writes survives a move, and can be restored afterwards.
func TestE2ELocalBackupSurvivesMoveAndIsRestored(t *testing.T) {
	folder := t.TempDir() // the test bed's hosts see the same folders
	image := filepath.Join(folder, "prot1.qcow2")
	if out, err := exec.Command("qemu-img", "create", "-q", "-f", "qcow2", image, "8M").CombinedOutput(); err != nil {
		t.Fatalf("make the disk: %v: %s", err, out)
	}
	c := newClusterWith(t, testBudget, DefaultTiming(), func(o *ClusterOptions) {
		o.EditSite = func(site string) string {
			return strings.Replace(site, "    preferred_host:",
				"    agent: true\n    disks: [{path: "+image+", kind: shared, format: qcow2}]\n    preferred_host:", 1)
		}
	})
	run := func(host string, words ...string) (string, error) {
		t.Helper()
		out, err := c.Bed.Host(host).Exec(within(t),
			append([]string{c.Options().Binary, "--site", c.SiteFile()}, words...)...)
		t.Logf("%s$ bumpless %s\n%s", host, strings.Join(words, " "), out)
		return string(out), err
	}

	c.diskVerified(hostA)
	if out, err := run(hostB, "backup", "create", guest1); err != nil ||
		!strings.Contains(out, "frozen for") {
		t.Fatalf("backup create = %q, %v; want the length of the pause", out, err)
	}
	if last := c.move(hostB); last.Outcome != "moved" {
		t.Fatalf("the move ended %q (%s); want moved", last.Outcome, last.Reason)
	}
	later := c.diskVerified(hostB)
	if _, err := run(hostA, "restore", guest1, "local", "--timeout", "0s"); err != nil {
		t.Fatal(err)
	}
	back, err := c.Observer.Wait(c.settings.GocbRef, 2*time.Minute, func(s Sighting) bool {
		return s.Report.BootID != later.Report.BootID && s.Report.DiskWritten > 0
	})
	must(t, err)
	if back.Report.DiskWritten >= later.Report.DiskWritten {
		t.Errorf("the disk has taken %d writes, %d before; want it as in the local backup",
			back.Report.DiskWritten, later.Report.DiskWritten)
	}
	c.diskVerified(back.Source)
	if _, err := run(hostB, "backup", "delete", "local:1"); err != nil {
		t.Fatal(err)
	}
	if out, err := run(hostB, "backup", "list"); err != nil || !strings.Contains(out, "is no backup") {
		t.Errorf("after its removal the guest has %s", out)
	}
}
