package qemu

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/vm"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/qmp"
)

// diskMiB is the size of the tests' disk images. The guest uses all of it.
const diskMiB = 8

// diskRig returns a rig whose guest has one disk.
func diskRig(t *testing.T, src, dst vm.Disk) *rig {
	t.Helper()
	r := newRig(t, 500)
	r.settings.DiskMiB = diskMiB
	for host, d := range map[string]vm.Disk{srcHost: src, dstHost: dst} {
		spec := r.runners[host].Specs[rigGuest]
		spec.Cmdline = BootLine + " " + r.settings.CommandLine()
		spec.Disks = []vm.Disk{d}
		r.runners[host].Specs[rigGuest] = spec
	}
	makeImage(t, src.Path)
	return r
}

func makeImage(t *testing.T, path string) {
	t.Helper()
	must(t, os.WriteFile(path, nil, 0o600))
	must(t, os.Truncate(path, diskMiB<<20))
}

// bootDisk boots and waits until the whole disk has been written and verified.
func (r *rig) bootDisk() {
	r.t.Helper()
	r.boot()
	_, err := r.observer.Wait(r.settings.GocbRef, time.Minute, func(s Sighting) bool {
		return s.Report.DiskPasses >= 1
	})
	must(r.t, err)
}

// checkDisk waits until the guest has written to its disk and verified all of it, and checks that nothing is corrupt.
func (r *rig) checkDisk(host string) {
	r.t.Helper()
	start, ok := r.observer.Last(r.settings.GocbRef)
	if !ok {
		r.t.Fatal("the guest was never seen")
	}
	last, err := r.observer.Wait(r.settings.GocbRef, time.Minute, func(s Sighting) bool {
		return s.Report.DiskPasses >= start.Report.DiskPasses+2 && s.Report.DiskWritten > start.Report.DiskWritten
	})
	if err != nil {
		r.t.Fatal("the guest does not finish verifying its disk:", err)
	}
	if last.Source != host || last.Report.DiskCorrupt != 0 || last.Report.CorruptPages != 0 {
		r.t.Fatalf("on %s: %+v; want nothing corrupt, on %s", last.Source, last.Report, host)
	}
}

// checkImage checks that every block of an image is valid. The image must no longer be in use.
func checkImage(t *testing.T, path string) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	defer f.Close()
	blocks := protection.NewBlocks(f, make([]byte, 64<<10), diskMiB<<20/protection.BlockSize)
	if corrupt, err := blocks.Scan(); blocks.Writes() == 0 || len(corrupt) != 0 || err != nil {
		t.Errorf("%s: Scan() = %v, %v with %d writes; want no corrupt block", path, corrupt, err, blocks.Writes())
	}
}

// lockedOut reports whether QEMU's image lock prevents another program from opening the image for writing.
func lockedOut(t *testing.T, path string) bool {
	t.Helper()
	out, err := exec.Command("qemu-io", "-f", "raw", "-c", "read 0 512", path).CombinedOutput()
	if err != nil && !strings.Contains(string(out), "lock") {
		t.Fatalf("qemu-io: %v: %s", err, out)
	}
	return err != nil
}

// monitor connects to an instance's QMP socket, as its host's daemon would.
func (r *rig) monitor(host string, epoch uint64) *qmp.Client {
	r.t.Helper()
	path := filepath.Join(filepath.Dir(r.runners[host].MoveSocket(rigGuest, epoch)), "qmp.sock")
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	q, err := qmp.Dial(ctx, path)
	must(r.t, err)
	r.t.Cleanup(func() { _ = q.Close() }) // QEMU may already have exited
	return q
}

// mayNotRun tries to resume an instance that must not run, and checks that the disk lock prevents it.
func (r *rig) mayNotRun(host string, epoch uint64) {
	r.t.Helper()
	q := r.monitor(host, epoch)
	defer q.Close()
	if err := q.Execute(r.within(10*time.Second), "cont", nil, nil); err == nil ||
		!strings.Contains(err.Error(), "lock") {
		r.t.Fatalf("`cont` on %s = %v; want it refused by the disk's lock", host, err)
	}
}

// diskActive reports whether the instance's disk node is active, according to QEMU.
func (r *rig) diskActive(host string, epoch uint64) bool {
	r.t.Helper()
	q := r.monitor(host, epoch)
	defer q.Close()
	var nodes []struct {
		Name   string `json:"node-name"`
		Active bool   `json:"active"`
	}
	must(r.t, q.Execute(r.within(10*time.Second), "query-named-block-nodes", map[string]bool{"flat": true}, &nodes))
	for _, n := range nodes {
		if n.Name == vm.Node(0) {
			return n.Active
		}
	}
	r.t.Fatalf("the instance on %s has no disk: %+v", host, nodes)
	return false
}

func TestE2ESharedDiskLockIsHandedOverAtCommit(t *testing.T) {
	disk := vm.Disk{Path: filepath.Join(t.TempDir(), "shared.img"), Format: "raw"}
	r := diskRig(t, disk, disk)
	r.bootDisk()
	if !lockedOut(t, disk.Path) {
		t.Fatal("a third program opens the image of a running guest")
	}

	m := r.begin(func(s *migratorapi.SourceConfig, _ *migratorapi.DestinationConfig) {
		s.PauseAt, s.BudgetMs = migratorapi.AtReady, killBudgetMs
	})
	if e := m.source.phase(migratorapi.AtReady); e == nil || e.Result != nil {
		t.Fatalf("the source's migrator ended before READY: %+v", e)
	}
	if r.diskActive(m.to, m.incoming) {
		t.Error("the destination has the disk before COMMIT")
	}
	if result := m.source.result(); result == nil || result.Outcome != migratorapi.RolledBack {
		t.Fatalf("result = %+v; want rolled back", result)
	}
	r.mayNotRun(m.to, m.incoming)
	m.settle()
	if !lockedOut(t, disk.Path) || !r.diskActive(m.from, r.epoch) {
		t.Error("after the roll-back the source has no lock on its disk")
	}
	m.runsOnlyOn(m.from)
	r.checkDisk(m.from)

	from, epoch := r.at, r.epoch
	for try := 1; r.at == from; try++ {
		m = r.begin(nil)
		result := m.source.result()
		if result == nil || try > 3 || (result.Outcome != migratorapi.Moved && !missedItsDeadline(result)) {
			t.Fatalf("try %d: result = %+v; want moved", try, result)
		}
		if result.Outcome == migratorapi.Moved {
			r.mayNotRun(from, epoch) // the disk lock is a second safeguard against two instances
		}
		t.Logf("try %d: %+v", try, *result)
		m.settle()
	}
	if !lockedOut(t, disk.Path) {
		t.Error("the disk is not locked after the move")
	}
	m.runsOnlyOn(m.to)
	r.checkDisk(m.to)
	m.kill(m.to, r.epoch)
	if lockedOut(t, disk.Path) {
		t.Error("the image is locked although no instance is left")
	}
	checkImage(t, disk.Path)
}
