package qemu

import (
	"bytes"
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
	"bumpless/migrate/gatewayapi"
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

	m := r.begin(func(s *gatewayapi.SourceConfig, _ *gatewayapi.DestinationConfig) {
		s.PauseAt, s.BudgetMs = gatewayapi.AtReady, killBudgetMs
	})
	if e := m.source.phase(gatewayapi.AtReady); e == nil || e.Result != nil {
		t.Fatalf("the source's gateway ended before READY: %+v", e)
	}
	if r.diskActive(m.to, m.incoming) {
		t.Error("the destination has the disk before COMMIT")
	}
	if result := m.source.result(); result == nil || result.Outcome != gatewayapi.RolledBack {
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
		if result == nil || try > 3 || (result.Outcome != gatewayapi.Moved && !missedItsDeadline(result)) {
			t.Fatalf("try %d: result = %+v; want moved", try, result)
		}
		if result.Outcome == gatewayapi.Moved {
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

// noMirrorLeft checks that a move has removed everything that it added to the source's QEMU to mirror the disk.
func (r *rig) noMirrorLeft() {
	r.t.Helper()
	q := r.monitor(r.at, r.epoch)
	defer q.Close()
	var jobs []struct{ ID, Status string }
	must(r.t, q.Execute(r.within(10*time.Second), "query-jobs", nil, &jobs))
	var nodes []struct {
		Name string `json:"node-name"`
	}
	must(r.t, q.Execute(r.within(10*time.Second), "query-named-block-nodes", map[string]bool{"flat": true}, &nodes))
	for _, n := range nodes {
		if strings.HasPrefix(n.Name, "target-") {
			r.t.Errorf("the node %s is left in the source's QEMU", n.Name)
		}
	}
	if len(jobs) > 0 {
		r.t.Errorf("jobs are left in the source's QEMU: %+v", jobs)
	}
}

// localRig returns a rig whose guest has a local disk, and the path of the image on each host.
func localRig(t *testing.T) (r *rig, images map[string]string) {
	t.Helper()
	dir := t.TempDir()
	images = map[string]string{srcHost: dir + "/src.img", dstHost: dir + "/dst.img"}
	disk := func(host string) vm.Disk {
		return vm.Disk{Path: images[host], Format: "raw", Local: true, SizeMiB: diskMiB}
	}
	return diskRig(t, disk(srcHost), disk(dstHost)), images
}

func TestE2ELocalDiskSurvivesRollbacksAndMoves(t *testing.T) {
	r, images := localRig(t)
	r.bootDisk()
	m := r.begin(func(s *gatewayapi.SourceConfig, _ *gatewayapi.DestinationConfig) {
		s.PauseAt, s.BudgetMs = gatewayapi.AtReady, killBudgetMs
	})
	if e := m.source.phase(gatewayapi.AtReady); e == nil || e.Result != nil {
		t.Fatalf("the source's gateway ended before READY: %+v", e)
	}
	src, err := os.ReadFile(images[srcHost])
	must(t, err)
	dst, err := os.ReadFile(images[dstHost])
	must(t, err)
	if !bytes.Equal(src, dst) {
		t.Error("at READY the two images differ")
	}
	if result, _ := m.settle(); result == nil || result.Outcome != gatewayapi.RolledBack {
		t.Fatalf("result = %+v; want rolled back", result)
	}
	m.runsOnlyOn(srcHost)
	r.checkDisk(srcHost)
	r.noMirrorLeft()

	// The move must keep its downtime budget even if the link stalls, which blocks both QEMU's `stop` command and the
	// completion of the disk mirror job.
	m = r.begin(func(s *gatewayapi.SourceConfig, _ *gatewayapi.DestinationConfig) { s.AskToStop = true })
	if e := m.source.phase(gatewayapi.AskingStop); e == nil || e.Result != nil {
		t.Fatalf("the source's gateway ended before the stop: %+v", e)
	}
	must(t, Run("tc", "qdisc replace dev lo root blackhole"))
	t.Cleanup(func() { _ = Run("tc", "qdisc del dev lo root") }) // in case the test ends early
	m.source.send("go")
	result := m.source.result()
	must(t, Run("tc", "qdisc del dev lo root"))
	if result == nil || result.Outcome != gatewayapi.RolledBack || result.StopMs > budgetMs {
		t.Errorf("result = %+v; want rolled back within %d ms", result, budgetMs)
	}
	m.settle()
	m.runsOnlyOn(srcHost)
	r.checkDisk(srcHost)
	r.noMirrorLeft()

	for _, to := range []string{dstHost, srcHost} {
		m, result := r.moveAway("bumpless")
		t.Logf("to %s: %+v; handover %v", to, *result, m.handover())
		r.checkDisk(to)
	}
	m.kill(srcHost, r.epoch)
	checkImage(t, images[srcHost])
}

func TestE2EBrokenMirrorDoesNotHarmTheGuest(t *testing.T) {
	r, images := localRig(t)
	r.bootDisk()
	for name, harm := range map[string]func(m *move){
		"destination gateway killed": func(m *move) { m.destination.kill() },
		"destination QEMU killed":    func(m *move) { m.kill(m.to, m.incoming) },
		"source gateway killed":      func(m *move) { m.source.kill() },
		"link stalled": func(m *move) {
			must(t, Run("tc", "qdisc replace dev lo root blackhole"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			r.t = t
			shapeLoopback(t, "20mbit") // 8 MiB take 3.4 s
			m := r.begin(nil)
			if e := m.source.phase(gatewayapi.Mirroring); e == nil || e.Result != nil {
				t.Fatalf("the source's gateway ended before the mirror: %+v", e)
			}
			time.Sleep(500 * time.Millisecond)
			harm(m)
			injected := time.Now()
			result := m.source.result()
			took := time.Since(injected)
			must(t, Run("tc", "qdisc del dev lo root"))
			m.destination.stdin.Close() // as a daemon does when the move is over
			m.settle()
			if name != "source gateway killed" && (result == nil || result.Outcome != gatewayapi.Failed) {
				t.Errorf("result = %+v; want failed", result)
			}
			if took > 10*time.Second {
				t.Errorf("the move ended after %v", took)
			}
			// one disk check after the last case is enough, as the guest keeps counting corrupt blocks
			m.runsOnlyOn(srcHost)
			t.Logf("after %v: %+v", took, result)
		})
	}
	r.t = t
	r.moveAway("bumpless")
	r.checkDisk(dstHost)
	_, err := r.runners[dstHost].Kill(r.within(10*time.Second), rigGuest, r.epoch)
	must(t, err)
	checkImage(t, images[dstHost])
}
