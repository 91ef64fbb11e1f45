package system

import (
	"io"
	"os"
	"testing"
)

func TestAPastedFileIsPrivateAndStaysInItsFolder(t *testing.T) {
	dir := t.TempDir() + "/files"
	for _, args := range [][]string{{"../host.yaml", "x"}, {"..", "x"}, {"x"}, {"a", "b", "x"}} {
		if err := setFile(dir)(io.Discard, args); err == nil {
			t.Errorf("file %q succeeds; want an error", args)
		}
	}
	if err := setFile(dir)(io.Discard, []string{"token", "secret\n"}); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(dir + "/token"); err != nil || info.Mode() != 0o600 || info.Size() != 7 {
		t.Errorf("the file is %v, %v; want 7 bytes that only root can read", info, err)
	}
}
