package fake

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// An image added on one server is available on both, and a guest's disk can be created from it.
func TestE2EGuestDiskIsCreatedFromImage(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	image := bytes.Repeat([]byte("a bootable disk "), 128<<10) // 2 MiB
	folder := filepath.Join(c.Options().Dir, hostA)            // DiskDir of host-a
	must(t, os.WriteFile(filepath.Join(folder, "small.img"), image, 0o600))
	run := func(host string, words ...string) string {
		t.Helper()
		out, err := c.Bed.Host(host).Exec(within(t),
			append([]string{c.Options().Binary, "--site", c.SiteFile()}, words...)...)
		if err != nil {
			t.Fatalf("%v%s", err, c.Logs())
		}
		return string(out)
	}
	run(hostA, "disk", "upload", DiskDir+"/small.img")
	if list := run(hostB, "disk", "list"); !strings.Contains(list, "small") ||
		!strings.Contains(list, "host-b, host-a") {
		t.Errorf("disk list = %s; want the image on both servers", list)
	}

	definition := definitionOf(2) + "preferred_host: host-a\ndisks: [{path: " + DiskDir +
		"/prot2.img, kind: local, size_mib: 4, image: small}]\n"
	must(t, os.WriteFile(filepath.Join(folder, "prot2.yaml"), []byte(definition), 0o600))
	run(hostA, "guest", "add", DiskDir+"/prot2.yaml")
	c.waitFor("runs", "prot2", func(g api.Guest) bool { return g.Owner == hostA })
	disk, err := os.ReadFile(filepath.Join(folder, "prot2.img"))
	must(t, err)
	if len(disk) != 4<<20 || !bytes.Equal(disk[:len(image)], image) {
		t.Errorf("the guest's disk has %d bytes; want 4 MiB that start with the image", len(disk))
	}

	run(hostB, "disk", "delete", "small")
	if list := run(hostA, "disk", "list"); strings.Contains(list, "small") {
		t.Errorf("after its removal disk list = %s", list)
	}
}
