package fake

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/vm/firmware"
)

// withoutSwtpm replaces swtpm by a program that does nothing, because the fake QEMU never connects to it.
func withoutSwtpm(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "swtpm"), []byte("#!/bin/sh\n"), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// firmwareDir returns the folder of prot2's firmware files on a host.
func (c *fakeCluster) firmwareDir(host string) string {
	return filepath.Join(c.Options().Dir, host, "state/guests/prot2")
}

// writeTPM changes prot2's TPM state as swtpm would.
func (c *fakeCluster) writeTPM(host string, content []byte) {
	must(c.t, firmware.State{firmware.TPMFile: content}.Write(c.firmwareDir(host)))
}

// prefer makes host the preferred host of prot2.
func (c *fakeCluster) prefer(host string) {
	c.expect("", hostA, "guest", "edit", "prot2", c.file("prot2.yaml", tpmGuest(host)))
}

// restartOn stops prot2, starts it without delay on its preferred host, and checks which TPM state it gets.
func (c *fakeCluster) restartOn(host string, want []byte) {
	c.t.Helper()
	c.power("prot2", api.StopGuest)
	c.waitFor("is off", "prot2", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	c.power("prot2", api.StartGuest)
	c.waitFor("is on "+host, "prot2", func(g api.Guest) bool { return g.Owner == host })
	c.awaitFrame(host, 2)
	if got, _ := os.ReadFile(filepath.Join(c.firmwareDir(host), firmware.TPMFile)); !bytes.Equal(got, want) {
		c.t.Fatalf("the guest starts on %s with the TPM state %.20q; want %.20q", host, got, want)
	}
}

func tpmGuest(host string) string {
	return definitionOf(2) + "tpm: true\npreferred_host: " + host + "\n"
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// Installers and updates write UEFI variables and TPM state just before a shutdown.
func TestE2EFirmwareStateFollowsTheGuestAndIsDeletedWithIt(t *testing.T) {
	withoutSwtpm(t)
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Timing = DefaultTiming() })
	c.awaitFrame(hostA, 1)
	c.addGuest(api.GuestRequest{Definition: tpmGuest(hostA), File: "prot2.yaml"})
	c.awaitFrame(hostA, 2)
	key := randomBytes(100 << 10)
	c.prefer(hostB)
	c.writeTPM(hostA, key)
	c.restartOn(hostB, key)

	// Random bytes are not compressed, so an archive that is not encrypted would contain them.
	var traces [][]byte
	for shift := range 3 {
		part := key[1000+shift:][:48]
		traces = append(traces, part, []byte(base64.StdEncoding.EncodeToString(part)))
	}
	size := 0
	must(t, filepath.WalkDir(filepath.Join(c.Options().Dir, WitnessHost), func(path string, d fs.DirEntry, _ error) error {
		if d != nil && d.Type().IsRegular() {
			content, _ := os.ReadFile(path)
			size += len(content)
			for _, trace := range traces {
				if bytes.Contains(content, trace) {
					t.Errorf("%s on the witness contains the TPM state", path)
				}
			}
		}
		return nil
	}))
	if size < len(key) {
		t.Errorf("the witness has %d bytes of files; want its Raft log among them", size)
	}

	c.writeTPM(hostB, randomBytes(300<<10))
	c.warns(WitnessHost, "TPM state of guest prot2: they have 300 KiB", false)
	c.prefer(hostA)
	c.restartOn(hostA, key)
	c.warns(WitnessHost, "only host host-b had", false)

	c.power("prot2", api.StopGuest)
	c.waitFor("is off", "prot2", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	c.expectRefusal("witness", WitnessHost, "guest", "reset-firmware", "prot2")
	c.expect("set aside on host host-a", hostA, "guest", "reset-firmware", "prot2")
	c.restartOn(hostA, nil)

	c.power("prot2", api.StopGuest)
	c.waitFor("is off", "prot2", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	c.expect("TPM state", hostA, "guest", "remove", "prot2")
	for _, host := range []string{hostA, hostB} {
		e2e.WaitFor(t, "the deletion of the firmware state on "+host, func() bool {
			_, err := os.Stat(c.firmwareDir(host))
			return os.IsNotExist(err)
		})
	}
}
