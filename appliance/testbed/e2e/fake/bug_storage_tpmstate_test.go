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

// The stand-in has no TPM: the tests write its file, as swtpm does when the guest stores a key.
func tpmFile(c *fakeCluster, host string) string {
	return filepath.Join(c.Options().Dir, host, "state/guests/prot2/tpm/tpm2-00.permall")
}

func tpmGuest(t *testing.T) *fakeCluster {
	tools := t.TempDir()
	must(t, os.WriteFile(filepath.Join(tools, "swtpm"), []byte("#!/bin/sh\n"), 0o700))
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Timing, o.Guests[0].Settings.GoosePeriod = DefaultTiming(), time.Second })
	c.addGuest(api.GuestRequest{File: "prot2.yaml", Definition: definitionOf(2) + "preferred_host: host-a\ntpm: true\n"})
	c.heardFrom(hostA, 2)
	must(t, os.WriteFile(tpmFile(c, hostA), []byte("before the key"), 0o600))
	time.Sleep(12 * time.Second) // it is in the log now
	return c
}

// stopAndStartOnB in good order: no server fails.
func stopAndStartOnB(c *fakeCluster) {
	bumpless := c.Options().Binary + " --site " + c.SiteFile() + " "
	c.shell(hostA, bumpless+"stop prot2 --now")
	c.waitFor("is off", "prot2", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	time.Sleep(12 * time.Second)
	c.shell(hostA, bumpless+"guest export prot2 | sed s/host-a/host-b/ >/run/g.yaml; "+bumpless+"guest edit prot2 /run/g.yaml; "+bumpless+"start prot2")
	c.heardFrom(hostB, 2)
}

func TestE2EWhatATPMTookBeforeAStopIsThereAtTheNextStart(t *testing.T) {
	c := tpmGuest(t)
	must(t, os.WriteFile(tpmFile(c, hostA), []byte("with the key"), 0o600))
	stopAndStartOnB(c)
	if got, _ := os.ReadFile(tpmFile(c, hostB)); string(got) != "with the key" {
		t.Errorf("the TPM holds %q; want what it held when the guest was stopped", got)
	}
}

func TestE2EFirmwareStateThatIsTooLargeForTheLogIsTold(t *testing.T) {
	c := tpmGuest(t)
	large := make([]byte, 33<<10)
	rand.Read(large)
	must(t, os.WriteFile(tpmFile(c, hostA), large, 0o600))
	time.Sleep(12 * time.Second)
	s, err := api.GetStatus.Call(within(t), c.Client(hostA), api.Nothing{})
	must(t, err)
	told := strings.Contains(strings.Join(AlarmTexts(s), " "), "TPM")
	stopAndStartOnB(c)
	if got, _ := os.ReadFile(tpmFile(c, hostB)); !bytes.Equal(got, large) && !told {
		t.Errorf("the guest was started with the TPM of earlier days (%.20q), and status had no warning: %q", got, AlarmTexts(s))
	}
}
