package qemu

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/otherqemu"
	"bumpless/image/build"
)

// otherMachine is a machine type for which Bumpless ships no record of a tested move between QEMU releases.
const otherMachine = "pc-q35-9.2"

// The two servers have different point releases of QEMU.
func TestE2EMoveBetweenQEMUReleasesNeedsATest(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	other := guestFile(t, otherqemu.Name)
	image, modules, err := build.Kernel(guestFile(t, "kernel"))
	must(t, err)
	c := newClusterWith(t, testBudget, DefaultTiming(), func(o *ClusterOptions) {
		o.QEMU = filepath.Join(DiskDir, "qemu")
		o.EditSite = func(site string) string {
			return strings.ReplaceAll(site, "    budget_ms:", "    machine: "+otherMachine+"\n    budget_ms:")
		}
		o.BeforeStart = func(c *Cluster, host string) error {
			program := map[bool]string{true: other, false: "qemu-system-x86_64"}[host == hostB]
			return os.WriteFile(filepath.Join(c.Bed.Host(host).Dir, "qemu"),
				[]byte("#!/bin/sh\nexec "+program+` "$@"`+"\n"), 0o755)
		}
	})
	for _, dry := range []bool{true, false} {
		_, err := api.Move.Call(within(t), c.Client(hostA), api.MoveRequest{Guest: guest1, To: hostB, DryRun: dry})
		if want := "never tested: run `bumpless qemu test --machine " + otherMachine + " PROGRAM`"; err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Fatalf("a move between two point releases (dry run: %t) = %v; want %q", dry, err, want)
		}
	}

	out, err := c.Bed.Host(hostA).Exec(ctx, c.Options().Binary, "qemu", "test", "--site", c.SiteFile(),
		"--kernel", image, "--modules", modules, other)
	if err != nil {
		t.Fatalf("bumpless qemu test: %v\n%s", err, out)
	}
	t.Logf("%s", out)

	for _, host := range []string{hostB, hostA} {
		from := time.Now()
		if last := c.move(host); last.Outcome != "moved" {
			t.Fatalf("the move to %s ended %q (%s); want moved", host, last.Outcome, last.Reason)
		}
		c.verified(host)
		gap, _ := c.since(from).LargestGap()
		t.Logf("largest gap on the way to %s: %v", host, gap)
		if blackout := gap - c.settings.GoosePeriod; blackout > testBudget {
			t.Errorf("blackout = %v; the budget is %v", blackout, testBudget)
		}
	}
}
