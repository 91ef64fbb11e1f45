package system

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAFullDataPartitionLosesItsOldestLogs(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "log"), 0o755); err != nil {
		t.Fatal(err)
	}
	files := []string{"log/bumpless.log.7", "log/bumpless.log.1", "log/bumpless.log", "site.yaml"}
	for _, name := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	left := func() (n int64) {
		for _, name := range files {
			if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
				n++
			}
		}
		return n
	}
	// The fake free space grows by one byte for each removed file.
	free := func(want int64) func(string) (int64, error) {
		return func(string) (int64, error) { return minFreeBytes - left() + want, nil }
	}
	for _, c := range []struct {
		want    int64
		removed int
	}{{4, 0}, {2, 2}} {
		if got, err := freeSpace(dir, free(c.want)); err != nil || len(got) != c.removed {
			t.Errorf("makeRoom() = %v, %v; want %d files removed", got, err, c.removed)
		}
	}
	if _, err := freeSpace(dir, free(0)); err == nil || !strings.Contains(err.Error(), "the largest file is") {
		t.Errorf("makeRoom() = %v; want the largest file named", err)
	}
	if left() != 2 {
		t.Errorf("%d files are left; want the newest log and the site file", left())
	}
}
