package atomicfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWriteReplacesStaleTempFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "variables.fd")
	for name, text := range map[string]string{path: "old", path + ".new": "half of a longer one"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := Write(path, []byte("new"), 0o600); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(path)
	if list, _ := os.ReadDir(dir); err != nil || string(b) != "new" || len(list) != 1 {
		t.Errorf("content %q, %v, %d files; want \"new\" and one file", b, err, len(list))
	}
}

func TestFailedWriteKeepsOldFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "folder")
	if err := os.MkdirAll(filepath.Join(path, "kept"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("new"), 0o600); err == nil {
		t.Error("Write() replaced a directory with a file; want an error")
	}
	for name, there := range map[string]bool{path + "/kept": true, path + ".new": false} {
		if _, err := os.Stat(name); (err == nil) != there {
			t.Errorf("Stat(%s) = %v; want exists = %v", name, err, there)
		}
	}
}
