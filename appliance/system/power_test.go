package system

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyGuestsKeepAHostFromBeingSwitchedOff(t *testing.T) {
	proc := t.TempDir()
	process := func(pid, comm, cmdline string) {
		t.Helper()
		dir := filepath.Join(proc, pid)
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{"comm": comm, "cmdline": cmdline} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	process("7", "bumpless\n", "bumpless\x00run\x00")
	process("8", "qemu-system-x86\n", "qemu-system-x86_64\x00-M\x00none\x00")
	if err := checkIdle(proc); err != nil {
		t.Errorf("checkIdle() with a QEMU that runs no guest = %v; want nil", err)
	}
	process("9", "qemu-system-x86\n", "qemu-system-x86_64\x00-name\x00guest=main1,debug-threads=on\x00")
	if err := checkIdle(proc); err == nil {
		t.Error("checkIdle() with a running guest = nil; want an error")
	}
}
