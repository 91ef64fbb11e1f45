package replication

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/diskspace"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
)

func TestReservingSpaceDoesNotBreakASeal(t *testing.T) {
	path := filepath.Join(t.TempDir(), "vm.img")
	i := diskmark.In(config.Site{StateDir: t.TempDir(), DiskDirs: []string{os.TempDir()}}).
		Image(vm.Disk{Path: path, Format: "raw", SizeMiB: 2})
	w := diskmark.Want{Site: "north", Host: "host-a"}
	w.Guest.Name = "vm"
	w.Guest.Disks = replicated.Disks{List: []replicated.Disk{{Path: path, ID: "7", Unmarked: replicated.NewDisk}}}
	w.Guest.Disks.Issued = 1
	past := time.Now().Add(-time.Hour) // file times are coarse
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 2<<20), i.Advance(w),
		os.Chtimes(path, past, past), i.Seal(), reserveOpen(i)); err != nil {
		t.Fatal(err)
	}
	if f := i.Inspect(); f.State != diskmark.Intact {
		t.Errorf("Inspect() = %s (%s); want %s", f.State, f.Detail, diskmark.Intact)
	}
}

// specs is a Hypervisor that only knows the guests' disks.
type specs struct {
	Hypervisor
	disks map[string][]vm.Disk
}

func (s specs) Spec(guest string) (vm.Spec, bool) { return vm.Spec{Disks: s.disks[guest]}, true }

func TestReplicaLeavesRoomForTheHostsOwnGuests(t *testing.T) {
	dir := t.TempDir()
	_, size, err := diskspace.Of(dir)
	must(t, err)
	h := specs{disks: map[string][]vm.Disk{}}
	for name, mib := range map[string]int{"own": int(size>>20) + 1, "other": 1} {
		path := filepath.Join(dir, name)
		must(t, errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 1<<20)))
		h.disks[name] = []vm.Disk{{Path: path, Local: true, SizeMiB: mib}}
	}
	s := replicated.State{Guests: map[string]replicated.Guest{"own": {DiskHost: "a"}, "other": {DiskHost: "b"}}}
	p := &Receiver{ReceiverDeps: ReceiverDeps{Self: "a", Hypervisor: h, State: func() replicated.State { return s }}}
	replica := filepath.Join(dir, "other")
	if err := reserve(replica, p.keptFree("other", dir)); !errors.As(err, new(vm.NoRoomError)) {
		t.Errorf("reserve() beside a sparse image that can fill the file system = %v; want no room", err)
	}
	s.Moves = map[string]replicated.Move{"other": {To: "a"}}
	if err := reserve(replica, p.keptFree("other", dir)); err != nil {
		t.Errorf("reserve() for a move = %v; want nil", err)
	}
}
