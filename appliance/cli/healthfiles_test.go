package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/cli/commands"
)

func TestHealthRejectsEmptyRoot(t *testing.T) {
	var out strings.Builder
	p := Program{Out: &out, Err: &out}
	status := p.Main(t.Context(), []string{"host", "show", "--root", t.TempDir()})
	if status != commands.Misused ||
		!strings.Contains(out.String(), "none of sys, proc and dev") {
		t.Errorf("host show --root of an empty folder = status %d, %s; want it to name the missing folders", status, &out)
	}
}

// `host show --root` needs no daemon and no configuration, and does not read this machine.
func TestHealthReadsRootFolder(t *testing.T) {
	root := t.TempDir()
	page := make([]byte, 512)
	page[0] = 8 // read-only
	if err := os.MkdirAll(filepath.Join(root, "dev"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "dev/nvme0"), page, 0o600); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	p := Program{Out: &out, Err: &out}
	status := p.Main(t.Context(), []string{"host", "show", "--root", root})
	if status != commands.Failed || !strings.Contains(out.String(), "failing   nvme0: the disk is read-only") {
		t.Errorf("host show --root = status %d, %s; want the disk's damage", status, &out)
	}
}
