package replication

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/vm"
	"bumpless/appliance/vm/diskmark"
	"bumpless/ha/replicated"
)

func TestReservingSpaceDoesNotBreakASeal(t *testing.T) {
	path := filepath.Join(t.TempDir(), "vm.img")
	i := diskmark.In(t.TempDir()).Image(vm.Disk{Path: path, Format: "raw", SizeMiB: 2})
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
