package qemu

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/vm"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/policy"
	"bumpless/migrate/qemu"
	"bumpless/migrate/replay"
	"bumpless/migrate/trace"
)

// bumpless runs the bumpless program on a host as root, with the given arguments, and returns its output.
func (c *testCluster) bumpless(host string, words ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	out, err := c.Bed.Host(host).Exec(ctx, append([]string{c.Options().Binary, "--site", c.SiteFile()}, words...)...)
	return string(out), err
}

func TestE2ETracingDoesNotDisturbTheGuest(t *testing.T) {
	c := newTestCluster(t)
	from := time.Now()
	before := c.verified(hostA).Report
	sockets, err := filepath.Glob(filepath.Join(filepath.Dir(c.Socket(hostA)), "*", "*", vm.MoveSocket))
	if err != nil || len(sockets) != 1 {
		t.Fatalf("the monitors for moves on host-a = %q, %v; want one", sockets, err)
	}
	cfg := trace.Config{Guest: guest1, QMP: sockets[0], Path: filepath.Join(t.TempDir(), "trace"), Ms: 3000}
	if r, err := trace.Run(t.Context(), cfg, qemu.NewSource(cfg.QMP), func(migratorapi.Event) {}); err != nil ||
		r.Outcome != trace.Recorded {
		t.Fatalf("Run() = %+v, %v; want it recorded", r, err)
	}
	if after := c.verified(hostA).Report; after.BootID != before.BootID {
		t.Errorf("boot id %x, before the trace %x; want the same", after.BootID, before.BootID)
	}
	if gap, _ := c.since(from).LargestGap(); gap > testBudget {
		t.Errorf("a gap of %v in the guest's frames; want none above %v: it is not stopped", gap, testBudget)
	}
	file, err := os.ReadFile(cfg.Path)
	must(t, err)
	recorded, err := replay.Decode(file)
	must(t, err)
	if length := recorded.Passes[len(recorded.Passes)-1].At - recorded.Passes[0].At; length < 3*time.Second ||
		len(recorded.Passes) < 20 {
		t.Errorf("%v in %d passes; want 3 s or more, several passes a second", length, len(recorded.Passes))
	}
	for _, name := range policy.Names() {
		if f, err := replay.Run(recorded, name, replay.Defaults()); err != nil || f.Outcome != replay.Moved {
			t.Errorf("replay by %s: %+v, %v; want moved", name, f, err)
		}
	}

	// Recording the guest's memory writes must not prevent a later live migration, so move the guest to host-b now.
	if last := c.move(hostB); last.Outcome != "moved" {
		t.Errorf("the move ended %q (%s); want moved", last.Outcome, last.Reason)
	}
	if after := c.verified(hostB).Report; after.BootID != before.BootID {
		t.Errorf("boot id %x, before the trace %x; want the same", after.BootID, before.BootID)
	}
}
