package vm

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// mebibyte creates a 1 MiB file that starts with the given bytes, and returns its path.
func mebibyte(t *testing.T, name, begins string) string {
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, append([]byte(begins), make([]byte, 1<<20-len(begins))...), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestLockedDiskIsReportedInUse(t *testing.T) {
	path := mebibyte(t, "scada.raw", "")
	spec := Spec{Disks: []Disk{{Path: path, Format: "raw"}}}
	if found := CheckNewDisks(spec); len(found.InUse)+len(found.Format) > 0 {
		t.Errorf("an unused disk: %+v; want no problems", found)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	// Take a shared lock on a single byte, as QEMU does on an image that it writes to (block/file-posix.c).
	lock := unix.Flock_t{Type: unix.F_RDLCK, Start: lockFrom + 1, Len: 1}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &lock); err != nil {
		t.Fatal(err)
	}
	if found := CheckNewDisks(spec); len(found.InUse) != 1 || !strings.Contains(found.InUse[0], path) {
		t.Errorf("a disk locked by QEMU: %+v; want it reported as in use", found)
	}
	spec.Disks[0].ReadOnly = true
	if found := CheckNewDisks(spec); len(found.InUse) > 0 {
		t.Errorf("a CD that another guest also reads: %+v; want no problems", found)
	}
}

// This test uses a real QEMU, to verify this package's assumptions about QEMU's image locks.
func TestRealQEMULockIsDetected(t *testing.T) {
	path := mebibyte(t, "scada.raw", "")
	cmd := exec.Command("qemu-system-x86_64", "-M", "none", "-nodefaults", "-display", "none", "-drive",
		"if=none,id=d,format=raw,file="+path, "-qmp", "stdio")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	greeting, err := bufio.NewReader(out).ReadString('\n') // QEMU sends its greeting after it has opened the disks
	if err != nil {
		t.Fatalf("read QEMU's greeting: got %q: %v", greeting, err)
	}
	if found := CheckNewDisks(Spec{Disks: []Disk{{Path: path, Format: "raw"}}}); len(found.InUse) != 1 {
		t.Errorf("the disk of a running QEMU: %+v; want it reported as in use", found)
	}
	in.Close()
	_ = cmd.Process.Kill()
	_ = cmd.Wait() // the exit status only reflects the kill
}

func TestWrongImageFormatIsReported(t *testing.T) {
	raw, qcow2 := mebibyte(t, "raw", ""), mebibyte(t, "qcow2", qcow2Magic)
	for _, c := range []struct{ path, format, want string }{
		{raw, "raw", ""},
		{qcow2, "qcow2", ""},
		{qcow2, "raw", "is qcow2, but is defined as raw"},
		{raw, "qcow2", "is raw, but is defined as qcow2"},
		{filepath.Join(t.TempDir(), "none"), "raw", ""},
	} {
		got := strings.Join(CheckNewDisks(Spec{Disks: []Disk{{Path: c.path, Format: c.format}}}).Format, "; ")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s defined as %s: %q; want %q", filepath.Base(c.path), c.format, got, c.want)
		}
	}
}
