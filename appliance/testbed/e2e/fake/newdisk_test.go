package fake

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
)

// Adding a guest is refused if libvirt's QEMU still uses its disk, or if no server supports its machine type.
// While the disk is missing, status shows why the guest does not start. The guest starts once the disk is back.
func TestE2EANewGuestWaitsForItsDisk(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	image := filepath.Join(c.Options().Dir, "prot2.img") // the test bed's hosts see the same folders
	must(t, os.WriteFile(image, make([]byte, 1<<20), 0o600))
	add := api.GuestRequest{File: "prot2.yaml",
		Definition: definitionOf(2) + "preferred_host: " + hostA + "\ndisks: [{path: " + image + ", kind: shared}]\n"}
	c.addGuest(api.GuestRequest{File: "prot2.yaml", Definition: add.Definition, DryRun: true})

	f, err := os.Open(image)
	must(t, err)
	const writes = 101 // QEMU's RAW_LOCK_PERM_BASE + 1 (block/file-posix.c)
	must(t, unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK, Start: writes, Len: 1}))
	c.refusesGuest(add, "busy", "is in use by another virtual machine", "virsh shutdown prot2")
	f.Close()
	unknown := add
	unknown.Definition += "machine: pc-q35-99.0\n"
	c.refusesGuest(unknown, "missing-prerequisite", "has no machine type pc-q35-99.0")

	add.Off = true
	c.addGuest(add)
	must(t, os.Rename(image, image+".away"))
	c.power("prot2", api.StartGuest)
	for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		s, err := api.GetStatus.Call(within(t), c.Client(hostA), api.Nothing{})
		must(t, err)
		i := len(s.Guests) - 1 // sorted by name
		if reason := s.Guests[i].StartError; strings.Contains(reason, "no such file") {
			t.Log(reason)
			break
		}
		if time.Now().After(end) {
			t.Fatalf("status without the guest's disk: %+v; want why it does not start%s", s.Guests[i], c.Logs())
		}
	}
	must(t, os.Rename(image+".away", image))
	c.waitFor("runs", "prot2", func(g api.Guest) bool { return g.Owner != "" && g.StartError == "" })
}

// refusesGuest checks that adding the guest is refused with the given code and a text that contains all fragments.
func (c *fakeCluster) refusesGuest(r api.GuestRequest, code string, fragments ...string) {
	c.t.Helper()
	_, err := api.AddGuest.Call(within(c.t), c.Client(hostA), r)
	refused := (*api.Refusal)(nil)
	if !errors.As(err, &refused) || refused.Code != code {
		c.t.Fatalf("guest %s = %v; want it refused as %s", "add", err, code)
	}
	c.t.Log(refused.Text)
	for _, want := range fragments {
		if !strings.Contains(refused.Text, want) {
			c.t.Errorf("the refusal is %q; want it to contain %q", refused.Text, want)
		}
	}
}
