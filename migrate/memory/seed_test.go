package memory

import (
	"os"
	"os/exec"
	"testing"

	"bumpless/migrate/memory/memorytest"
)

func TestSeedIsAvailableOnlyAfterItsQEMUHasExited(t *testing.T) {
	var seeds Seeds
	hold := func() (exit, release func()) {
		file := memorytest.Shared(t, 4<<20)
		defer file.Close()
		must(t, memorytest.Populate(file))
		qemu := exec.Command("sleep", "600")
		qemu.ExtraFiles = []*os.File{file}
		must(t, qemu.Start())
		exit = func() { _, _ = qemu.Process.Kill(), qemu.Wait() } // it may have ended already
		t.Cleanup(exit)
		return exit, seeds.Hold("g", qemu.Process.Pid)
	}
	_, releaseOld := hold()
	exit, _ := hold()
	releaseOld()
	if seeds.Take("g") != nil || seeds.MiB() != 0 {
		t.Fatal("the memory of a living QEMU counts as a seed")
	}
	exit()
	if n := seeds.MiB(); n != 4 {
		t.Errorf("MiB() = %d; want 4", n)
	}
	seed := seeds.Take("g")
	if seed == nil || seeds.Take("g") != nil {
		t.Fatalf("Take() = %v; want the seed, once", seed)
	}
	defer seed.Close()
	if memorytest.Pages(t, seed)[0] == "" {
		t.Error("the seed has lost its content")
	}
	for _, end := range []func(release func()){func(release func()) { release() }, func(func()) { seeds.ReleaseAll() }} {
		exit, release := hold()
		exit()
		if end(release); seeds.Take("g") != nil {
			t.Error("Take() returned a released seed")
		}
	}
}
