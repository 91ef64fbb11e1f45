package compattest

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

// unpack extracts a Debian package into dir and returns the path of its QEMU program. If path is not a .deb file,
// unpack returns it unchanged.
func unpack(ctx context.Context, path, dir string) (program string, err error) {
	if !strings.HasSuffix(path, ".deb") {
		return path, nil
	}
	if out, err := exec.CommandContext(ctx, "dpkg-deb", "-x", path, dir).CombinedOutput(); err != nil {
		return "", fmt.Errorf("unpack %s: %w: %.200s", path, err, strings.TrimSpace(string(out)))
	}
	found, err := filepath.Glob(filepath.Join(dir, "usr/bin/qemu-system-x86_64"))
	if err != nil || len(found) != 1 {
		return "", fmt.Errorf("%s has no qemu-system-x86_64: pass the package qemu-system-x86", path)
	}
	return found[0], nil
}

// dataDirs returns the directories in which a QEMU program searches for firmware, or nil if the query fails.
func dataDirs(ctx context.Context, program string) []string {
	out, err := exec.CommandContext(ctx, program, "-L", "help").Output()
	if err != nil {
		return nil
	}
	return strings.Fields(string(out))
}
