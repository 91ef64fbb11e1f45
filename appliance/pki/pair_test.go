package pki

import (
	"os"
	"testing"
)

func TestFailedPairLeavesNoFiles(t *testing.T) {
	dir := t.TempDir()
	for _, wrong := range [][2]string{{"10.0.1.2", "not/a name"}, {"10.0.1.2", "10.0.1.2"}} {
		if files, err := Pair(dir, wrong); err == nil || files != nil {
			t.Errorf("Pair(%q) = %q, %v; want an error", wrong, files, err)
		}
		if list, err := os.ReadDir(dir); err != nil || len(list) > 0 {
			t.Errorf("Pair(%q) has left %v, %v", wrong, list, err)
		}
	}
	if files, err := Pair(dir, [2]string{"10.0.1.2", "fd00::2"}); err != nil || len(files) != 2 ||
		files[1] != dir+"/fd00..2.crt" {
		t.Errorf("Pair() = %q, %v; want the two certificates", files, err)
	}
}
