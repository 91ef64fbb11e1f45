package storage

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/vm/firmware"
)

// prints runs a command whose output must contain want.
func (l *diskLab) prints(want, host string, words ...string) {
	l.t.Helper()
	if out := l.do(host, words...); !strings.Contains(out, want) {
		l.t.Errorf("bumpless %v printed %q; want %q in it", words, out, want)
	}
}

// restored restores the running guest, which must then have the byte fill at offset 0. It returns the guest's host.
func (l *diskLab) restored(host, backup string, fill byte) string {
	l.t.Helper()
	l.do(host, "restore", "vm", backup, "--timeout", "0s")
	host = l.await(host, "vm", "is started", func(g api.Guest) bool { return len(g.MayRun) > 0 }).Owner
	l.mustRead(host, 0, fill)
	return host
}

// blobs returns the number of files with the data of a host's local backups.
func (l *diskLab) blobs(host string) int {
	files, _ := filepath.Glob(l.on(host, DiskDir+"/state/backups/data/*/*")) // the pattern is valid
	return len(files)
}

// The image has a backing file.
func TestE2ELocalBackupsSurviveAFailover(t *testing.T) {
	l := newDiskLab(t, nil)
	l.image(hostA, labDir+"/base.img", 16, 16, 0x11)
	l.tool("qemu-img", "create", "-q", "-f", "qcow2", "-b", "base.img", "-F", "raw", l.on(hostA, labDisk), "16M")
	l.do(hostA, "guest", "add", l.file(labGuest("vm",
		"{path: "+labDisk+", kind: local, format: qcow2, size_mib: 16, replicate: true}", "preferred_host: host-a")))
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	l.wrote(hostA, "vm", 0, 0x22)
	l.do(hostA, "backup", "create", "vm")
	l.wrote(hostA, "vm", 0, 0x33)
	l.do(hostB, "backup", "create", "vm")
	l.wrote(hostA, "vm", 0, 0x44)
	l.prints("host-a, host-b", hostA, "backup", "list")

	must(t, l.Bed.PowerCut(hostA))
	l.mustRead(hostB, 0, 0x44)
	l.mustRead(hostB, 8<<20, 0x11)
	l.prints("local:1-", hostB, "restore", "vm")
	l.restored(hostB, "local:1", 0x22)
	l.mustRead(hostB, 8<<20, 0x11)
	l.prints("host-a or its disk does not answer", hostB, "backup", "delete", "local:2")

	l.powerOn(hostA)
	l.await(hostB, "vm", "has a replica in sync", labInSync)
	l.do(hostB, "backup", "delete", "local:2")
	l.prints("passed", hostB, "backup", "verify", "local")
	l.do(hostB, "backup", "delete", "local:1")
	if a, b := l.blobs(hostA), l.blobs(hostB); a+b > 0 {
		t.Errorf("the servers keep %d and %d blobs without a backup; want none", a, b)
	}
}

// The backup is of a stopped guest. The replica must not count as current after the restore.
func TestE2ERestoredLocalBackupReachesTheReplica(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 4)
	l.stopped(hostA)
	l.do(hostB, "backup", "create", "vm")
	l.do(hostA, "guest", "start", "vm")
	l.await(hostA, "vm", "runs with a replica in sync", func(g api.Guest) bool { return labRuns(g) && labInSync(g) })
	l.wrote(hostA, "vm", 0, 0x22)
	l.wrote(hostA, "vm", 8<<20, 0x22)
	l.restored(hostA, "local", 0x11)
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	l.mustHold(hostB, labDisk, 0, 0x11)
	l.mustHold(hostB, labDisk, 8<<20, 0)
}

// The guest has no replica, and its second server misses the backup. Its TPM is replaced before the restore.
func TestE2ELocalBackupIsRestoredAfterAMove(t *testing.T) {
	l := newDiskLab(t, nil)
	l.image(hostA, labDisk, 16, 4, 0x11)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", labLocal(16, false), "preferred_host: host-a", "tpm: true")))
	l.await(hostA, "vm", "runs", labRuns)
	key := l.storageKey(l.firmwareFile(hostA, firmware.TPMFile))
	l.stopped(hostA) // which waits until the TPM's first state is saved
	l.do(hostA, "guest", "start", "vm")
	l.await(hostA, "vm", "runs", labRuns)
	const store = DiskDir + "/state/backups"
	l.image(hostB, store, 0, 0, 0) // a file in the place of the folder
	l.prints("does not get this backup", hostA, "backup", "create", "vm")
	must(t, os.Remove(l.on(hostB, store)))
	l.moved(hostB)
	l.wrote(hostB, "vm", 0, 0x22)
	l.stopped(hostB)
	l.do(hostB, "guest", "reset-firmware", "vm")
	host := l.restored(hostB, "local", 0x11)
	if got := l.storageKey(l.firmwareFile(host, firmware.TPMFile)); got != key {
		t.Errorf("the restored guest has the storage key %s; want %s", got, key)
	}
}

func TestE2ELocalBackupOfASharedDiskLeavesSpaceFree(t *testing.T) {
	l := newDiskLab(t, nil, func(o *ClusterOptions) {
		dir := filepath.Join(o.Dir, "small")
		must(t, os.MkdirAll(dir, 0o700))
		must(t, unix.Mount("lab", dir, "tmpfs", 0, "size=12m"))
		t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	})
	must(t, os.Symlink(filepath.Join(l.Options().Dir, "small"), l.on(hostB, DiskDir+"/state/backups")))
	disk := filepath.Join(l.Options().Dir, "shared.img")
	l.image(hostA, disk, 16, 4, 0x11)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", "{path: "+disk+", kind: shared}", "preferred_host: host-a")))
	l.await(hostA, "vm", "runs", labRuns)
	l.do(hostA, "backup", "create", "vm")
	want := l.blobs(hostA)
	l.scramble(hostA, 16)
	l.refuses("3 MiB must stay free", hostA, "backup", "create", "vm")
	if a, b := l.blobs(hostA), l.blobs(hostB); a != want || b != want {
		t.Errorf("after a failed backup, the servers have %d and %d blobs; want %d", a, b, want)
	}
	l.restored(hostB, "local", 0x11)
}

// scramble writes data that cannot be compressed to the start of the guest's disk.
func (l *diskLab) scramble(host string, mib int) {
	l.t.Helper()
	data := make([]byte, mib<<20)
	rand.Read(data)
	f, err := os.CreateTemp("", "noise") // which QEMU's user can read
	must(l.t, err)
	defer os.Remove(f.Name())
	_, err = f.Write(data)
	must(l.t, err)
	must(l.t, f.Chmod(0o644))
	must(l.t, f.Close())
	command := fmt.Sprintf("write -f -s %s 0 %dM", f.Name(), mib)
	if answer, _ := l.io(host, "vm", command, writeLimit); !strings.HasPrefix(answer, "wrote ") {
		l.t.Fatalf("%s: %s", command, answer)
	}
}
