package qemu

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
)

// Many guests have nothing to say on the station bus, such as an engineering station whose users are
// at home. The kernel of this one finds no first program, and stays there.
func TestE2EAGuestThatNeverSpeaksMovesWithoutAnAlarm(t *testing.T) {
	c := newTestCluster(t)
	definition := filepath.Join(c.Options().Dir, "quiet.yaml")
	must(t, os.WriteFile(definition, fmt.Appendf(nil, "name: quiet\nmemory_mib: 128\nbudget_ms: 1000\npreferred_host: %s\nkernel: %s\ninitrd: %s\ncmdline: %s rdinit=/none init=/none panic=0\nmac: 52:54:00:00:02:02\n",
		hostA, c.Options().Kernel, c.Options().Initrd, BootLine), 0o600))
	run := func(words ...string) (string, error) {
		out, err := c.Bed.Host(hostA).Exec(within(t), append([]string{c.Options().Binary, "--site", c.SiteFile()}, words...)...)
		return string(out), err
	}
	_, err := run("guest", "add", definition)
	must(t, err)
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
		out, err := run("console", "quiet", "--no-follow") // refused until the guest runs
		if strings.Contains(out, "Kernel panic") {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the guest's kernel does not end where it should: %s, %v", out, err)
		}
	}
	time.Sleep(3 * time.Second) // it settles
	// QEMU's emulation loses track of a page now and then that is written as the move begins, see MEASUREMENTS.md.
	// The digest finds it, and that move is rolled back.
	out, err := run("move", "quiet", hostB)
	for again := 2; again > 0 && err != nil && strings.Contains(err.Error(), "the digests differ"); again-- {
		t.Log(err)
		time.Sleep(3 * time.Second) // until the destination's copy is gone
		out, err = run("move", "quiet", hostB)
	}
	if err != nil || !strings.Contains(out, "silent on the station bus, as before the move") {
		t.Errorf("bumpless move quiet %s = %s, %v; want it to say that the guest is as silent as before", hostB, out, err)
	}
}
