package storage

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
)

// mount makes dir the host's labDir, and returns the previous one.
func (l *diskLab) mount(host, dir string) (was string) {
	l.t.Helper()
	was, err := os.Readlink(l.on(host, labDir))
	must(l.t, err)
	must(l.t, os.Remove(l.on(host, labDir)))
	must(l.t, os.Symlink(dir, l.on(host, labDir)))
	return was
}

// share gives host-b the labDir of host-a, as NFS would. It returns host-b's own folder.
func (l *diskLab) share() (own string) {
	dir, err := os.Readlink(l.on(hostA, labDir))
	must(l.t, err)
	return l.mount(hostB, dir)
}

// The disk is defined as shared, but the image was only copied. Later, a failed mount uncovers the copy again.
func TestE2EGuestNeverRunsOnACopyOfItsSharedDisk(t *testing.T) {
	l := newDiskLab(t, nil)
	l.image(hostA, labDisk, 16, 16, 0x11)
	l.image(hostB, labDisk, 16, 16, 0x11)
	definition := labGuest("vm", "{path: "+labDisk+", kind: shared}", "preferred_host: host-a")
	l.refuses("each have their own file", hostA, "guest", "add", l.file(definition))

	own := l.share()
	l.do(hostA, "guest", "add", l.file(definition))
	l.await(hostA, "vm", "runs", func(g api.Guest) bool { return labRuns(g) && g.Failover == "auto" })
	l.wrote(hostA, "vm", 0, 0x22)
	shared := l.mount(hostB, own)
	l.tool("cp", "-a", filepath.Join(shared, "vm.img.bumpless-mark"), own)
	l.alarmed(hostA, api.AlarmDiskUnusable, "is not the shared image that host host-a has")
	l.refuses("each have their own file", hostA, "guest", "move", "vm", hostB)
	l.refuses("each have their own file", hostA, "guest", "edit", "vm",
		l.file(strings.Replace(definition, "1200", "1300", 1)))

	must(t, l.Bed.PowerCut(hostA))
	l.eventually("the start on host-b to fail", func(ctx context.Context) bool {
		s, _ := api.GetStatus.Call(ctx, l.Client(hostB), api.Nothing{})
		if slices.ContainsFunc(s.Guests, labRuns) {
			t.Fatal("the guest runs on the copy")
		}
		return strings.Contains(fmt.Sprint(s), "is not marked as the guest's shared image")
	})
	l.mount(hostB, shared)
	l.mustRead(hostB, 0, 0x22)
}

// The disk is defined as local, but both servers reach the same file.
func TestE2ELocalDiskThatBothServersReachIsNotDamaged(t *testing.T) {
	l := newDiskLab(t, nil)
	l.image(hostA, labDisk, 16, 16, 0x11)
	definition := l.file(labGuest("vm", labLocal(16, false), "preferred_host: host-a"))
	own := l.share()
	l.refuses("reach the same storage", hostA, "guest", "add", definition)

	l.mount(hostB, own)
	l.do(hostA, "guest", "add", definition)
	l.await(hostA, "vm", "runs", labRuns)
	l.share()
	l.refuses("reach the same storage", hostA, "guest", "move", "vm", hostB)
	l.wrote(hostA, "vm", 1<<20, 0x22)
	l.stopped(hostA)
	l.do(hostA, "guest", "start", "vm")
	l.mustRead(hostA, 1<<20, 0x22)
	l.mustRead(hostA, 8<<20, 0x11)
}
