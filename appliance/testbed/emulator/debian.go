package emulator

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// DebianPrompt is the shell's prompt on the disk image that `make debian-disk` builds.
const DebianPrompt = "root@debian:~# "

// UnpackDebian extracts the kernel and the initrd of that image into dir, for Options.Direct.
func UnpackDebian(image, dir string) error {
	const efiPartition = "@@1M"
	out, err := exec.Command("mcopy", "-i", image+efiPartition, "::vmlinuz", "::initrd", dir).CombinedOutput()
	if err != nil {
		return fmt.Errorf("unpack Debian's kernel, which `make debian-disk` builds: %w: %s", err, out)
	}
	// Skip the work that systemd does on the first boot after an installation.
	const cmdline = "root=LABEL=root console=ttyS0 quiet mitigations=off systemd.condition_needs_update=0"
	return os.WriteFile(filepath.Join(dir, "cmdline"), []byte(cmdline), 0o644)
}
