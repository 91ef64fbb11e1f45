package storage

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// eventually waits until so reports true.
func (l *diskLab) eventually(what string, so func(context.Context) bool) {
	l.t.Helper()
	for end := time.Now().Add(90 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		is := so(ctx)
		if cancel(); is {
			return
		}
	}
	l.t.Fatalf("timed out waiting for %s", what)
}

// listed waits until host has an image in the given state, and returns it.
func (l *diskLab) listed(host string, state api.DiskState) (found api.DiskImage) {
	l.t.Helper()
	l.eventually("an image that is "+string(state)+" on "+host, func(ctx context.Context) bool {
		list, _ := api.ListDisks.Call(ctx, l.Client(host), api.ListDisksRequest{Local: true})
		n := slices.IndexFunc(list, func(i api.DiskImage) bool { return i.State == state })
		if n >= 0 {
			found = list[n]
		}
		return n >= 0
	})
	return found
}

// alarmed waits until host shows the alarm with a text that contains want.
func (l *diskLab) alarmed(host string, id api.AlarmID, want string) {
	l.t.Helper()
	l.eventually("the alarm "+string(id)+" with "+want, func(ctx context.Context) bool {
		s, _ := api.GetStatus.Call(ctx, l.Client(host), api.Nothing{})
		return slices.ContainsFunc(s.Alarms, func(a api.Alarm) bool {
			return a.ID == id && strings.Contains(a.Text, want)
		})
	})
}

// refuses runs a command that must fail with a message that contains want.
func (l *diskLab) refuses(want, host string, words ...string) {
	l.t.Helper()
	if out, err := l.try(host, words...); err == nil || !strings.Contains(out, want) {
		l.t.Fatalf("bumpless %s = %v: %s; want a refusal with %q", strings.Join(words, " "), err, out, want)
	}
}

func (l *diskLab) mustHold(host, path string, offset int64, want int) {
	l.t.Helper()
	if got := l.holds(host, path, offset); got != want {
		l.t.Fatalf("%s on %s has %#x at %d; want %#x", path, host, got, offset, want)
	}
}

func (l *diskLab) mustRead(host string, offset int64, want byte) {
	l.t.Helper()
	l.await(host, "vm", "runs", labRuns)
	if !l.reads(host, "vm", offset, want) {
		l.t.Fatalf("the guest on %s does not read %#x at %d", host, want, offset)
	}
}

func (l *diskLab) stopped(host string) {
	l.t.Helper()
	l.do(host, "guest", "stop", "vm", "--now")
	l.await(host, "vm", "is off", labOff)
}

// startsOnReplica cuts the site's power, and calls fault with a folder that has an earlier image and its mark. The
// guest must then start on host-b, which has every write.
func startsOnReplica(l *diskLab, fault func(backup string)) {
	l.replicated(16, 16)
	l.stopped(hostA)
	l.eventually("the sealed mark", func(context.Context) bool {
		mark, _ := os.ReadFile(l.on(hostA, labDisk+".bumpless-mark"))
		return strings.Contains(string(mark), `"open":false`)
	})
	backup := l.t.TempDir()
	l.tool("cp", "-a", l.on(hostA, labDir)+"/.", backup)
	l.do(hostA, "guest", "start", "vm")
	l.await(hostA, "vm", "has a replica in sync", func(g api.Guest) bool { return labRuns(g) && labInSync(g) })
	l.wrote(hostA, "vm", 1<<20, 0x22)

	l.blackout()
	fault(backup)
	l.powerOn(hostA, hostB, WitnessHost)
	l.mustRead(hostB, 1<<20, 0x22)
	l.await(hostB, "vm", "has a replica in sync", labInSync)
	l.mustHold(hostA, labDisk, 1<<20, 0x22)
	l.mustHold(hostB, labDisk, 1<<20, 0x22)
}

func TestE2EGuestStartsOnItsReplicaIfItsImageIsMissing(t *testing.T) {
	l := newDiskLab(t, nil)
	startsOnReplica(l, func(string) { must(t, os.Remove(l.on(hostA, labDisk))) })
}

func TestE2EGuestStartsOnItsReplicaIfItsImageWasOverwritten(t *testing.T) {
	l := newDiskLab(t, nil)
	startsOnReplica(l, func(backup string) { l.tool("cp", filepath.Join(backup, "vm.img"), l.on(hostA, labDisk)) })
	l.mustHold(hostA, l.listed(hostA, api.DiskSetAside).Path, 1<<20, 0x11)
	l.alarmed(hostB, api.AlarmDiskSetAside, "overwritten by another program")
}

func TestE2EGuestStartsOnItsReplicaIfItsImageAndMarkAreOld(t *testing.T) {
	l := newDiskLab(t, nil)
	startsOnReplica(l, func(backup string) { l.tool("cp", "-a", backup+"/.", l.on(hostA, labDir)) })
}

// The only image is replaced by an empty one during a power failure. Its server returns first, and has a claim.
func TestE2EGuestWaitsIfItsOnlyImageIsNotCurrent(t *testing.T) {
	l := newDiskLab(t, nil)
	l.image(hostA, labDisk, 16, 16, 0x11)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", labLocal(16, false))))
	l.await(hostA, "vm", "runs", labRuns)
	l.eventually("the claim", func(context.Context) bool {
		claims, _ := filepath.Glob(filepath.Join(l.Options().Dir, hostA, "state/claims/vm*"))
		if len(claims) == 0 {
			return false
		}
		claim, _ := os.ReadFile(claims[0])
		return strings.Contains(string(claim), labDisk) && !strings.Contains(string(claim), "unmarked")
	})
	l.blackout()
	l.tool("qemu-img", "create", "-q", "-f", "raw", l.on(hostA, labDisk), "16M")
	l.powerOn(hostA)
	l.alarmed(hostA, api.AlarmDiskUnusable, "bumpless restore vm disks:host-a")
	l.powerOn(hostB, WitnessHost)
	l.alarmed(hostB, api.AlarmDiskUnusable, "bumpless restore vm disks:host-a")
	g := l.await(hostA, "vm", "is given up", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	if g.LocalState == "running" {
		t.Fatal("the guest runs on the empty image")
	}

	// An appliance has no shell, so the image is uploaded.
	backup := filepath.Join(l.Options().Dir, "monday.raw")
	l.image(hostA, backup, 16, 16, 0x33)
	l.do(hostA, "disk", "upload", backup, "--name", "monday")
	l.do(hostB, "restore", "vm", "image:host-a:monday")
	l.mustRead(hostA, 0, 0x33)
}

// After a failover the guest is exported, removed and added again. Its definition still prefers the first server,
// which has an outdated image.
func TestE2EGuestThatIsAddedAgainKeepsWhatItWroteLast(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "fails over", labRuns)
	l.wrote(hostB, "vm", 1<<20, 0x22)
	l.stopped(hostB)
	l.powerOn(hostA)
	l.await(hostA, "vm", "is off", labOff)
	exported := l.do(hostB, "guest", "export", "vm")
	l.do(hostB, "guest", "remove", "vm")
	l.mustHold(hostB, l.listed(hostB, api.DiskRemoved).Path, 1<<20, 0x22)
	l.do(hostB, "guest", "add", l.file(exported))
	l.await(hostB, "vm", "has a replica in sync", labInSync)
	l.mustHold(hostA, labDisk, 1<<20, 0x22)
	l.mustHold(hostB, labDisk, 1<<20, 0x22)
}

func TestE2EImageIsRestoredByHandAndNothingIsLost(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	l.wrote(hostA, "vm", 0, 0x22)
	l.refuses("bumpless guest stop vm", hostA, "restore", "vm", "disks:host-a")
	l.stopped(hostA)
	l.image(hostA, labDisk, 16, 16, 0x33) // as from a backup
	l.alarmed(hostB, api.AlarmDiskUnusable, "bumpless restore vm disks:host-a")
	l.do(hostA, "guest", "edit", "vm", l.file(labGuest("vm", labLocal(16, true), "preferred_host: host-b")))
	l.do(hostB, "restore", "vm", "disks:host-a", "--dry-run")
	l.listed(hostA, api.DiskChanged)
	l.do(hostB, "restore", "vm", "disks:host-a")
	l.do(hostA, "guest", "start", "vm")
	running := func(g api.Guest) bool { return g.Owner != "" && labInSync(g) }
	l.mustRead(l.await(hostA, "vm", "has a replica in sync", running).Owner, 0, 0x33)
	l.mustHold(hostB, labDisk, 0, 0x33)
	aside := l.listed(hostB, api.DiskSetAside).Path
	l.alarmed(hostA, api.AlarmDiskSetAside, "bumpless disk delete host-b "+aside)

	// The restore was a mistake.
	l.prints("disks:host-b:"+aside, hostA, "restore", "vm")
	l.stopped(hostA)
	l.do(hostA, "restore", "vm", "disks:host-b:"+aside)
	l.do(hostA, "guest", "start", "vm")
	l.mustRead(hostB, 0, 0x22)
	l.await(hostB, "vm", "has a replica in sync", running)
	for _, host := range []string{hostA, hostB} {
		files, err := filepath.Glob(l.on(host, labDir) + "/*")
		must(t, err)
		for _, path := range files {
			if info, err := os.Stat(path); err == nil && !info.IsDir() && info.Mode() != 0o600 {
				t.Errorf("%s has mode %v; want 0600", path, info.Mode())
			}
		}
		aside := l.listed(host, api.DiskSetAside).Path
		l.mustHold(host, aside, 0, 0x33)
		l.refuses("needs confirmation", hostA, "disk", "delete", host, aside)
		l.refuses("neither set aside", hostA, "disk", "delete", host, labDisk, "--yes")
		l.do(hostA, "disk", "delete", host, aside, "--yes")
		l.mustHold(host, aside, 0, -1)
	}
	out := l.do(WitnessHost, "disk", "list")
	if strings.Contains(out, "set-aside") || !strings.Contains(out, "in-sync") {
		t.Errorf("disk list = %s; want a replica in sync, and nothing that is set aside", out)
	}
}

func TestE2EWritesThatUseReplicaGivesUpAreSetAside(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	must(t, l.Bed.PowerCut(hostB))
	l.wrote(hostA, "vm", 0, 0x22)
	l.await(hostA, "vm", "has no replica in sync", labOld)
	must(t, l.Bed.PowerCut(hostA))
	l.powerOn(hostB)
	l.eventually("the replica to be used", func(context.Context) bool {
		_, _ = l.try(hostB, "host", "confirm-off", hostA, "--yes") // refused until the host has been silent for long enough
		_, err := l.try(hostB, "restore", "vm", "replica")
		return err == nil
	})
	l.mustRead(hostB, 0, 0x11)
	l.powerOn(hostA)
	l.await(hostB, "vm", "has a replica in sync", labInSync)
	l.mustHold(hostA, labDisk, 0, 0x11)
	l.mustHold(hostA, l.listed(hostA, api.DiskSetAside).Path, 0, 0x22)
}

// The replica's server has unrelated files at the disk's path and at the same path plus ".copy".
func TestE2EFileWithoutAMarkIsNeverOverwritten(t *testing.T) {
	l := newDiskLab(t, nil)
	theirs := []string{labDisk, labDisk + ".copy"}
	for _, path := range theirs {
		l.image(hostB, path, 1, 1, 0x77)
	}
	l.image(hostA, labDisk, 16, 16, 0x11)
	const remedy = "bumpless disk delete host-b " + labDisk
	if out := l.do(hostA, "guest", "add",
		l.file(labGuest("vm", labLocal(16, true), "preferred_host: host-a"))); !strings.Contains(out, remedy) {
		t.Errorf("guest add = %s; want it to name the file on host-b", out)
	}
	l.alarmed(hostA, api.AlarmDiskUnusable, remedy)
	l.refuses(remedy, hostA, "guest", "move", "vm", hostB)
	for _, path := range theirs {
		l.mustHold(hostB, path, 0, 0x77)
	}
	l.refuses("is in no replica's way", hostA, "disk", "delete", hostA, labDisk, "--yes")
	l.do(hostA, "disk", "delete", hostB, labDisk, "--yes")
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	l.mustHold(hostB, l.listed(hostB, api.DiskSetAside).Path, 0, 0x77)
	l.mustHold(hostB, theirs[1], 0, 0x77)
}
