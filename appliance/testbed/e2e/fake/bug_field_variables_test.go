//go:build knownbugs

// These tests use the fake QEMU.

package fake

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// withoutSwtpm starts a cluster whose swtpm does nothing, because the fake QEMU listens on the TPM's socket itself.
func withoutSwtpm(t *testing.T) *fakeCluster {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "swtpm"), []byte("#!/bin/sh\n"), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return newFakeCluster(t, func(o *ClusterOptions) { // long timeouts, for a busy machine
		o.Timing = Timing{
			Lease:       12 * time.Second,
			LeaderLease: time.Second,
			Watchdog:    12 * time.Second,
			Reset:       time.Second,
			Pet:         time.Second,
			Election:    3 * time.Second,
		}
	})
}

// tpmFile returns the path of prot2's TPM state on a host. The tests write the file, as swtpm would.
func (c *fakeCluster) tpmFile(host string) string {
	return filepath.Join(c.Options().Dir, host, "state/guests/prot2/tpm/tpm2-00.permall")
}

func (c *fakeCluster) tpmHolds(host string) string {
	b, _ := os.ReadFile(c.tpmFile(host))
	return string(b)
}

// withSealedKey runs prot2 on host-a, and waits until its TPM state is in the Raft log.
func (c *fakeCluster) withSealedKey(more string) {
	c.awaitFrame(hostA, 1)
	c.addGuest(api.GuestRequest{
		Definition: definitionOf(2) + "tpm: true\npreferred_host: host-a\n" + more,
		File:       "prot2.yaml",
	})
	c.awaitFrame(hostA, 2)
	must(c.t, os.WriteFile(c.tpmFile(hostA), []byte("the disk's key"), 0o600))
	time.Sleep(13 * time.Second)
}

// The guest's server returns with a new system disk. The manual promises that the operator has nothing to do.
func TestE2EGuestKeepsItsTPMAfterDiskReplacement(t *testing.T) {
	c := withoutSwtpm(t)
	c.withSealedKey("failover: fenced\n") // the default policy for redundant guests on two servers
	must(t, c.Bed.PowerCut(hostA))
	c.awaitFrame(hostB, 1)
	must(t, os.RemoveAll(filepath.Join(c.Options().Dir, hostA, "state")))
	must(t, c.PowerOn(hostA))
	c.awaitFrame(hostA, 2)
	if got := c.tpmHolds(hostA); got != "the disk's key" {
		t.Errorf("the guest was started with the TPM state %q; the Raft log has %q", got, "the disk's key")
		must(t, os.WriteFile(c.tpmFile(hostA), []byte("a new, empty TPM"), 0o600)) // as swtpm would do
	}
	c.status(hostA, "three hosts to vote", func(s api.Status) bool { return votes(s) == 3 && s.Leader != "" })
	time.Sleep(25 * time.Second)
	c.startOnHostB()
	if got := c.tpmHolds(hostB); got != "the disk's key" {
		t.Errorf("the Raft log now has the TPM state %q; the key is lost", got)
	}
}

// UEFI variables or TPM state that a guest writes in its last seconds must survive, because installers and updates
// write just before a shutdown.
func TestE2EAStoppedGuestsLastFirmwareWritesAreKept(t *testing.T) {
	c := withoutSwtpm(t)
	c.withSealedKey("")
	must(t, os.WriteFile(c.tpmFile(hostA), []byte("the new key"), 0o600))
	c.startOnHostB()
	if got := c.tpmHolds(hostB); got != "the new key" {
		t.Errorf("after an orderly stop the guest starts on host-b with %q; want %q", got, "the new key")
	}
}

// startOnHostB stops prot2, and starts it after a while, with host-a out of service.
func (c *fakeCluster) startOnHostB() {
	c.power("prot2", api.StopGuest)
	c.waitFor("is off", "prot2", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	time.Sleep(12 * time.Second)
	c.shell(hostA, strings.Join([]string{c.Options().Binary, "--site", c.SiteFile(), "drain", hostA, "--no-wait"}, " ")+
		" || true")
	c.power("prot2", api.StartGuest)
	c.awaitFrame(hostB, 2)
}
