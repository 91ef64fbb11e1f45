package monitor

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestVCPUWaitIsMeasured(t *testing.T) {
	proc := t.TempDir()
	thread := func(id, comm, schedstat string) {
		dir := filepath.Join(proc, "7", "task", id)
		for name, text := range map[string]string{"comm": comm, "schedstat": schedstat} {
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := ReadVCPUTime(proc, 7); err == nil {
		t.Error("ReadVCPUTime() of a process that is gone = no error")
	}
	thread("7", "qemu-system-x86\n", "999999999999 999999999999 5\n")
	thread("8", "CPU 0/KVM\n", "1000000000 200000000 10\n")
	thread("9", "CPU 1/KVM\n", "3000000000 0 10\n")
	first, err := ReadVCPUTime(proc, 7)
	if want := (VCPUTime{2, 4 * time.Second, 200 * time.Millisecond}); err != nil || first != want {
		t.Fatalf("ReadVCPUTime() = %+v, %v; want %+v", first, err, want)
	}
	thread("9", "CPU 1/KVM\n", "3500000000 100000000 12\n")
	second, err := ReadVCPUTime(proc, 7)
	if got := second.WaitedPercent(first, time.Second); err != nil || got != 5 {
		t.Errorf("WaitedPercent() = %v, %v; want 5: 100 ms of 2 s", got, err)
	}
	thread("9", "CPU 1/KVM\n", "nonsense\n")
	if _, err := ReadVCPUTime(proc, 7); err == nil {
		t.Error("ReadVCPUTime() accepted an invalid schedstat file")
	}
}
