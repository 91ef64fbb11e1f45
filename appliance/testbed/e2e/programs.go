package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"bumpless/appliance/testbed/repo"
)

// Programs that the tests run, see Suite.Programs.
const (
	Bumpless = "bumpless/appliance"
	FakeQEMU = "bumpless/appliance/testbed/fake/qemu"
	FakeXL   = "bumpless/appliance/testbed/fake/xl"
)

// files are the programs' paths below out/test. The fake xl is alone in its folder, which tests add to PATH.
var files = map[string]string{Bumpless: "bumpless", FakeQEMU: "fake-qemu", FakeXL: "fake-xen/xl"}

// Program returns the path of a program that the suite has built.
func Program(name string) string { return repo.Path("out/test", files[name]) }

// built holds the result of building each program. It needs no mutex, because tests call buildPrograms before they
// start to run in parallel.
var built = map[string]error{}

func buildPrograms(names []string) error {
	for _, name := range names {
		if _, done := built[name]; !done {
			built[name] = build(name)
		}
		if err := built[name]; err != nil {
			return err
		}
	}
	return nil
}

// build compiles a program with its hooks for tests. Another suite may be building the same one.
func build(name string) error {
	path := Program(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	lock, err := os.Create(repo.Path("out/test/lock"))
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	// Linking takes half the time without debug information.
	cmd := exec.Command("go", "build", "-tags", "faults", "-ldflags=-w", "-o", path, name)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", name, err, out)
	}
	return nil
}
