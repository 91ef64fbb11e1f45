package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"bumpless/appliance/testbed/repo"
)

// Programs that the tests run.
const (
	Bumpless = "bumpless"
	FakeQEMU = "fake-qemu"
)

var sources = map[string]string{
	Bumpless: "bumpless/appliance",
	FakeQEMU: "bumpless/appliance/testbed/fake/qemu",
}

var built sync.Map

// Program builds a program into out/test and returns its path.
func Program(t *testing.T, name string) string {
	t.Helper()
	path := repo.Path("out/test", name)
	if _, done := built.Load(name); done {
		return path
	}
	Must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	lock, err := os.Create(path + ".lock")
	Must(t, err)
	defer lock.Close()
	Must(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	if out, err := exec.Command("go", "build", "-o", path, sources[name]).CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", name, err, out)
	}
	built.Store(name, true)
	return path
}
