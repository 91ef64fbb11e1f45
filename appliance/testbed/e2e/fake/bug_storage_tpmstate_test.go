//go:build knownbugs

package fake

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// tpmFile returns the path of prot2's TPM state. The fake QEMU has no TPM, so the tests write the file as swtpm would.
func tpmFile(c *fakeCluster, host string) string {
	return filepath.Join(c.Options().Dir, host, "state/guests/prot2/tpm/tpm2-00.permall")
}

func tpmGuest(t *testing.T) *fakeCluster {
	tools := t.TempDir()
	must(t, os.WriteFile(filepath.Join(tools, "swtpm"), []byte("#!/bin/sh\n"), 0o700))
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Timing, o.Guests[0].Settings.GoosePeriod = DefaultTiming(), time.Second
	})
	c.addGuest(api.GuestRequest{
		File:       "prot2.yaml",
		Definition: definitionOf(2) + "preferred_host: host-a\ntpm: true\n",
	})
	c.awaitFrame(hostA, 2)
	must(t, os.WriteFile(tpmFile(c, hostA), []byte("before the key"), 0o600))
	time.Sleep(12 * time.Second) // until the TPM state is in the Raft log
	return c
}

// stopAndStartOnB stops prot2 on host-a and starts it on host-b, without any server failure.
func stopAndStartOnB(c *fakeCluster) {
	bumpless := c.Options().Binary + " --site " + c.SiteFile() + " "
	c.shell(hostA, bumpless+"stop prot2 --now")
	c.waitFor("is off", "prot2", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	time.Sleep(12 * time.Second)
	c.shell(hostA, bumpless+"guest export prot2 | sed s/host-a/host-b/ >/run/g.yaml; "+bumpless+
		"guest edit prot2 /run/g.yaml; "+bumpless+"start prot2")
	c.awaitFrame(hostB, 2)
}

func TestE2EWhatATPMTookBeforeAStopIsThereAtTheNextStart(t *testing.T) {
	c := tpmGuest(t)
	must(t, os.WriteFile(tpmFile(c, hostA), []byte("with the key"), 0o600))
	stopAndStartOnB(c)
	if got, _ := os.ReadFile(tpmFile(c, hostB)); string(got) != "with the key" {
		t.Errorf("the TPM holds %q; want what it held when the guest was stopped", got)
	}
}

func TestE2EOversizedFirmwareStateRaisesAnAlarm(t *testing.T) {
	c := tpmGuest(t)
	large := make([]byte, 33<<10)
	rand.Read(large)
	must(t, os.WriteFile(tpmFile(c, hostA), large, 0o600))
	time.Sleep(12 * time.Second)
	s, err := api.GetStatus.Call(within(t), c.Client(hostA), api.Nothing{})
	must(t, err)
	reported := strings.Contains(strings.Join(AlarmTexts(s), " "), "TPM")
	stopAndStartOnB(c)
	if got, _ := os.ReadFile(tpmFile(c, hostB)); !bytes.Equal(got, large) && !reported {
		t.Errorf("the guest was started with outdated TPM state (%.20q), and status had no alarm: %q",
			got, AlarmTexts(s))
	}
}
