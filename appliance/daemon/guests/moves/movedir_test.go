package moves

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

func TestEndStrayKillsOldMigrator(t *testing.T) {
	d := moveDir(t.TempDir())
	pid, ended := startIdleProcess(t, "migrator", "source")
	if err := writePID(filepath.Join(string(d), "source.pid"), pid); err != nil {
		t.Fatal(err)
	}
	if err := d.endStray(context.Background(), source); err != nil {
		t.Fatal(err)
	}
	select {
	case <-ended:
	case <-time.After(patience):
		t.Error("the migrator lives after endStray()")
	}
	if err := d.endStray(context.Background(), source); err != nil {
		t.Errorf("endStray() again = %v; want nil, it is gone", err)
	}
}

func TestEndStraySparesReusedPID(t *testing.T) {
	d := moveDir(t.TempDir())
	pid, ended := startIdleProcess(t, "something", "else")
	if err := writePID(filepath.Join(string(d), "source.pid"), pid); err != nil {
		t.Fatal(err)
	}
	if err := d.endStray(context.Background(), source); err != nil {
		t.Fatal(err)
	}
	select {
	case <-ended:
		t.Error("a process that is not a migrator was killed")
	case <-time.After(50 * time.Millisecond):
	}
}

func TestInvalidPIDFileIsAnError(t *testing.T) {
	for _, text := range []string{"", "x", "0", "1", "-1"} {
		d := moveDir(t.TempDir())
		if err := os.WriteFile(filepath.Join(string(d), "source.pid"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if d.endStray(context.Background(), source) == nil {
			t.Errorf("endStray() with %q as process = nil; want an error", text)
		}
	}
	if err := moveDir(t.TempDir()).endStray(context.Background(), source); err != nil {
		t.Errorf("endStray() without a PID file = %v; want nil", err)
	}
}

func TestUnreadableMarkerCountsAsCommitted(t *testing.T) {
	dir := t.TempDir()
	if moveDir(dir).committed(migratorapi.CommittedMarker) {
		t.Error("committed() in an empty directory = true; want false")
	}
	file := filepath.Join(dir, migratorapi.CommittedMarker)
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if !moveDir(dir).committed(migratorapi.CommittedMarker) {
		t.Error("committed() with the marker = false; want true")
	}
	if !moveDir(file).committed(migratorapi.CommittedMarker) { // not a directory
		t.Error("committed() with an unreadable marker = false; want true")
	}
}

func TestMigratorConfigUsesActionEpochAndRAMLimit(t *testing.T) {
	h := newTestHost(t)
	h.configure(func(s *config.Site) { s.Guests = []config.Guest{{Name: "g", MemoryMiB: 100}} })
	h.configure(func(s *config.Site) { s.Move.ResumeLatencyMs = 40 })
	h.Instances.ResumeLatencyMs = func(string) int { return 70 }
	m := replicated.Move{ID: "g-9", Guest: "g", From: "host-a", To: "host-b", Epoch: 9}
	c := h.sourceConfig(agent.RunMove{Move: m, Epoch: 7}, vm.Capabilities{})
	if want := h.Instances.Hypervisor.MoveSocket("g", 7); c.QMP != want {
		t.Errorf("QMP = %s; want %s, the action's epoch", c.QMP, want)
	}
	if d := h.destinationConfig(m, vm.Capabilities{}); c.ResumeLatencyMs != 40 || d.ResumeLatencyMs != 70 {
		t.Errorf("ResumeLatencyMs = %d at the source, %d at the destination; want the site's 40, "+
			"and 70 that were measured", c.ResumeLatencyMs, d.ResumeLatencyMs)
	}
	if want := uint64(100+512+64) << 20; c.RAMBytes != want || h.destinationConfig(m, vm.Capabilities{}).RAMBytes != want {
		t.Errorf("RAMBytes = %d at the source, %d at the destination; want %d at both", c.RAMBytes,
			h.destinationConfig(m, vm.Capabilities{}).RAMBytes, want)
	}
}

func TestLocalDisksReachBothMigrators(t *testing.T) {
	h := newTestHost(t)
	g := config.Guest{
		Name: "g",
		Disks: []config.Disk{
			{Path: "/srv/a", Kind: config.DiskShared, Format: "qcow2"},
			{Path: "/var/b", Kind: config.DiskLocal, Format: "raw", SizeMiB: 64},
		},
	}
	h.configure(func(s *config.Site) { s.Guests = []config.Guest{g} })
	h.Instances.ResumeLatencyMs = func(string) int { return 0 }
	m := replicated.Move{ID: "g-2", Guest: "g", From: "a", To: "b", Epoch: 2}
	source, destination := h.sourceConfig(agent.RunMove{Move: m, Epoch: 1},
		vm.Capabilities{}).LocalDisks, h.destinationConfig(m, vm.Capabilities{}).LocalDisks
	if source != 1 || destination != 1 {
		t.Errorf("the migrators get %d and %d local disks; want 1", source, destination)
	}
}

func TestOldUnlistedMoveDirsAreRemoved(t *testing.T) {
	h := newTestHost(t)
	h.setMove(replicated.Move{ID: "listed", Guest: "g"})
	now := time.Now()
	for id, age := range map[string]time.Duration{"listed": 2 * moveDirMaxAge, "old": 2 * moveDirMaxAge, "new": 0} {
		if err := h.moveDir(id).create(); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(string(h.moveDir(id)), now, now.Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	h.removeOldMoves(now)
	left, err := filepath.Glob(string(h.moveDir("*")))
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{string(h.moveDir("listed")), string(h.moveDir("new"))}; !slices.Equal(left, want) {
		t.Errorf("%q are left; want %q", left, want)
	}
}
