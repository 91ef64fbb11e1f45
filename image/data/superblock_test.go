package data

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestDamagedPartitionIsNotEmpty(t *testing.T) {
	device := filepath.Join(t.TempDir(), "partition")
	if err := os.WriteFile(device, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(device, 1<<30); err != nil {
		t.Fatal(err)
	}
	empty := func() bool {
		t.Helper()
		e, err := isEmpty(device)
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	if !empty() {
		t.Error("a new partition is not empty")
	}
	if out, err := exec.Command("/usr/sbin/mke2fs", "-q", "-F", "-t", "ext4", "-L", "data",
		device).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if empty() || Label(device) != "data" {
		t.Errorf("a file system is empty, or has the label %q", Label(device))
	}
	f, err := os.OpenFile(device, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(make([]byte, emptyBytes), 0); err != nil {
		t.Fatal(err)
	}
	if empty() {
		t.Error("a file system whose start is damaged is taken for a new partition")
	}
	if err := Wipe(device); err != nil || !empty() {
		t.Errorf("Wipe() = %v, and the partition is not empty", err)
	}
}
