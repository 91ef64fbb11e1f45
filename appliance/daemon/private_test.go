package daemon

import (
	"os"
	"testing"
)

func TestDirectoryThatOthersCanWriteIsRefused(t *testing.T) {
	dir := t.TempDir()
	for mode, ok := range map[os.FileMode]bool{0o700: true, 0o755: true, 0o770: false, os.ModeSticky | 0o777: false} {
		if err := os.Chmod(dir, mode); err != nil {
			t.Fatal(err)
		}
		if err := checkPrivate("run_dir", dir); (err == nil) != ok {
			t.Errorf("checkPrivate() with the mode %v = %v; want accepted = %v", mode, err, ok)
		}
	}
}
