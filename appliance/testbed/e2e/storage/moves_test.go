package storage

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

// moved moves the guest "vm" and returns the command's output.
func (l *diskLab) moved(to string) string {
	l.t.Helper()
	out := l.do(hostA, "guest", "move", "vm", to)
	l.await(to, "vm", "runs", labRuns)
	return out
}

// moveWith starts a move of "vm" to host-b, and returns after it has called act just before the guest is stopped.
func (l *diskLab) moveWith(act func() error) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	acted, err := l.BeforeStop(ctx, act)
	must(l.t, err)
	_, err = api.Move.Call(ctx, l.Client(hostA), api.MoveRequest{Guest: "vm", To: hostB})
	must(l.t, err)
	must(l.t, <-acted)
}

// replicaNeverFellBehind checks that the cluster has not seen the replica leave the state "in sync".
func (l *diskLab) replicaNeverFellBehind() {
	l.t.Helper()
	if out := l.do(hostA, "history"); strings.Contains(out, "no longer in sync") {
		l.t.Error("the replica was out of sync; want it in sync throughout")
	}
}

// QEMU caches the tables of a qcow2 image, which grow on the destination while its QEMU waits.
func TestE2EMoveSendsNoDiskDataAndReversesTheMirror(t *testing.T) {
	const dataMiB = 64
	l := newDiskLab(t, nil)
	l.image(hostA, labDir+"/data", 128, dataMiB, 0x11)
	l.tool("qemu-img", "convert", "-O", "qcow2", l.on(hostA, labDir+"/data"), l.on(hostA, labDisk))
	l.do(hostA, "guest", "add", l.file(labGuest("vm",
		"{path: "+labDisk+", kind: local, format: qcow2, size_mib: 128, replicate: true}", "preferred_host: host-a")))
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	before, err := l.Bed.LinkBytes(hostB)
	must(t, err)

	l.moveWith(func() error {
		q, err := qmp.Dial(within(t), filepath.Join(l.instanceDir(hostA, "vm"), vm.DaemonSocket))
		if err != nil {
			return err
		}
		defer q.Close()
		return q.Execute(within(t), "human-monitor-command", labIO(fmt.Sprint("write -P 34 100M ", labBlock)), nil)
	})
	l.await(hostB, "vm", "runs", labRuns)
	if !l.reads(hostB, "vm", 100<<20, 0x22) {
		t.Error("a write during the move is lost")
	}
	l.wrote(hostB, "vm", 110<<20, 0x33)
	l.moved(hostA)
	l.wrote(hostA, "vm", 120<<20, 0x44)
	l.replicaNeverFellBehind()
	after, err := l.Bed.LinkBytes(hostB)
	if must(t, err); after-before > dataMiB<<20/8 {
		t.Errorf("two moves sent %d KiB, and the disk has %d MiB of data", (after-before)>>10, dataMiB)
	}

	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "fails over", labRuns)
	for mib, fill := range map[int64]byte{1: 0x11, 100: 0x22, 110: 0x33, 120: 0x44} {
		if !l.reads(hostB, "vm", mib<<20, fill) {
			t.Errorf("the block at %d MiB is lost", mib)
		}
	}
}

// The guest's server dies during a move to the server with the replica, as a failing server may while it is evacuated.
// Before that, one move is refused, one is cancelled, and one is rolled back when the destination takes the disks.
func TestE2EReplicaOutlivesMovesThatDoNotSucceed(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(64, 64)
	hook, err := os.ReadFile(l.HookPath())
	must(t, err)
	must(t, os.WriteFile(l.HookPath(), []byte("#!/bin/sh\nexit 1\n"), 0o700))
	if _, err := l.try(hostA, "guest", "move", "vm", hostB); err == nil {
		t.Fatal("the move succeeded; want it refused")
	}
	must(t, os.WriteFile(l.HookPath(), hook, 0o700))
	l.wrote(hostA, "vm", 0, 0x22)

	for i, c := range []struct {
		outcome string
		act     func() error
	}{
		{"cancelled", func() error { _, err := l.try(hostA, "operation", "cancel", "vm"); return err }},
		// If the migrator is late with its rollback, the daemon resumes the guest, and the move has failed.
		{"rolled-back|failed", func() error {
			q, err := qmp.Dial(within(t), filepath.Join(l.instanceDir(hostB, "vm"), vm.DaemonSocket))
			if err != nil {
				return err
			}
			defer q.Close()
			return unix.Kill(q.PeerPID(), unix.SIGSTOP)
		}},
	} {
		l.moveWith(c.act)
		l.await(hostA, "vm", "runs, and its move has ended", labRuns)
		if !regexp.MustCompile("host-b: (" + c.outcome + ")").MatchString(l.do(hostA, "history")) {
			t.Fatalf("no move has ended as %s", c.outcome)
		}
		l.wrote(hostA, "vm", int64(i+1)<<20, 0x22)
	}
	l.replicaNeverFellBehind()

	l.moveWith(func() error { return l.Bed.PowerCut(hostA) })
	l.await(hostB, "vm", "fails over", labRuns)
	for mib, fill := range map[int64]byte{0: 0x22, 1: 0x22, 2: 0x22, 63: 0x11} {
		if !l.reads(hostB, "vm", mib<<20, fill) {
			t.Errorf("the block at %d MiB is lost", mib)
		}
	}
}

// The first copy takes longer than move.timeout_s.
func TestE2EDiskWithoutAReplicaIsCopiedBeforeItsMove(t *testing.T) {
	l := newDiskLab(t, nil, func(o *ClusterOptions) {
		edit := o.EditSite
		o.EditSite = func(site string) string { return strings.Replace(edit(site), "move:\n", "move:\n  timeout_s: 8\n", 1) }
	})
	l.image(hostA, labDisk, 64, 56, 0x11)
	l.image(hostB, labDisk, 1, 1, 0x77)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", labLocal(64, false), "preferred_host: host-a")))
	l.await(hostA, "vm", "runs", labRuns)
	if out, err := l.try(hostA, "guest", "move", "vm", hostB); err == nil || !strings.Contains(out, labDisk) ||
		l.holds(hostB, labDisk, 0) != 0x77 {
		t.Fatalf("move = %v; want a refusal that names the unknown file on host-b, and the file unchanged", err)
	}
	must(t, os.Remove(l.on(hostB, labDisk)))

	for _, lan := range []string{LANA, LANB} {
		must(t, l.Bed.SetLink(hostB, lan, 50_000_000))
	}
	if out := l.moved(hostB); !strings.Contains(out, "% of the local disks") {
		t.Error("the move showed no progress of the copy")
	}
	l.wrote(hostB, "vm", 0, 0x22)
	if got := l.holds(hostA, labDisk, 0); got != 0x11 {
		t.Errorf("the image on host-a has %#x; want 0x11, because the disk is not replicated", got)
	}
	l.moved(hostA)
	if !l.reads(hostA, "vm", 0, 0x22) || !l.reads(hostA, "vm", 55<<20, 0x11) {
		t.Error("the disk has lost data in two moves")
	}
}

func TestE2EEvacuationDoesNotReadTheFailingDisk(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	l.wrote(hostA, "vm", 0, 0x22)
	must(t, l.monitor(hostA, "vm", "blockdev-add", map[string]any{
		"driver": "blkdebug", "node-name": "failing", "image": vm.DataNode(0), "discard": "unmap",
		"inject-error": []any{map[string]any{"event": "read_aio", "iotype": "read", "errno": 5}},
	}, nil))
	must(t, l.monitor(hostA, "vm", "blockdev-reopen",
		map[string]any{"options": []any{vm.Disk{}.TopNode(0, "failing")}}, nil))
	if l.reads(hostA, "vm", 0, 0x22) {
		t.Fatal("the disk on host-a has no read errors")
	}
	must(t, l.WarnOfDisk(hostA, DiskReadOnly))
	l.await(hostB, "vm", "runs", labRuns)
	if !l.reads(hostB, "vm", 0, 0x22) || !l.reads(hostB, "vm", 15<<20, 0x11) {
		t.Error("the guest has lost data")
	}
	if !strings.Contains(l.do(hostB, "history"), "host-b: moved") {
		t.Error("the guest was restarted; want it moved")
	}
}
