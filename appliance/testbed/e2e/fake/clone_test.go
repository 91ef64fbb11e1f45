package fake

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// The test clones a stopped guest twice, once on its own server and once for another preferred server.
// A clone stays off until it is started, and the temporary images are removed.
func TestE2EAStoppedGuestIsCloned(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	content := bytes.Repeat([]byte("what it wrote.. "), 128<<10) // 2 MiB
	on := func(host, file string) string { return filepath.Join(c.Options().Dir, host, file) }
	must(t, os.WriteFile(on(hostA, "prot2.img"), content, 0o600))
	shared := filepath.Join(t.TempDir(), "prot2-data.qcow2") // the test bed's hosts see the same folders
	if out, err := exec.Command("qemu-img", "create", "-q", "-f", "qcow2", shared, "8M").CombinedOutput(); err != nil {
		t.Fatalf("make the shared disk: %v: %s", err, out)
	}
	definition := definitionOf(2) + "preferred_host: host-a\ndisks: [{path: " + DiskDir +
		"/prot2.img, kind: local, size_mib: 2}, {path: " + shared + ", kind: shared, format: qcow2}]\n"
	c.addGuest(api.GuestRequest{Definition: definition, File: "prot2.yaml"})
	c.waitFor("runs", "prot2", func(g api.Guest) bool { return g.Owner == hostA && g.LocalState == "running" })
	bumpless := c.Options().Binary + " --site " + c.SiteFile() + " "
	if output := c.shell(hostA, bumpless+"guest clone prot2 prot3 2>&1 || true"); !strings.Contains(output,
		"bumpless stop prot2") {
		t.Errorf("guest clone of a running guest prints %s; want a hint how to stop it", output)
	}

	c.shell(hostA, bumpless+"stop prot2 --now")
	off := func(g api.Guest) bool { return !g.WantRunning && len(g.MayRun) == 0 }
	c.waitFor("is off", "prot2", off)
	c.shell(hostA, bumpless+"guest clone prot2 prot3")
	edited := DiskDir + "/prot2.yaml"
	c.shell(hostA, bumpless+"guest export prot2 | sed s/host-a/host-b/ >"+edited+"; "+bumpless+"guest edit prot2 "+
		edited)
	c.shell(hostA, bumpless+"guest clone prot2 prot4 --start")

	c.waitFor("is off", "prot3", off)
	c.waitFor("runs", "prot4", func(g api.Guest) bool { return g.Owner == hostB })
	for _, path := range []string{on(hostA, "prot3.img"), on(hostB, "prot4.img")} {
		if disk, err := os.ReadFile(path); err != nil || !bytes.Equal(disk, content) {
			t.Errorf("the clone's disk %s (%d bytes, %v) differs from the original", path, len(disk), err)
		}
	}
	c.power("prot3", api.StartGuest)
	c.waitFor("runs", "prot3", func(g api.Guest) bool { return g.Owner == hostA })
	if images := c.shell(hostA, bumpless+"image list"); strings.Contains(images, "upload") {
		t.Errorf("image list = %s; want no temporary clone images", images)
	}
}
