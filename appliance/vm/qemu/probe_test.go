package qemu

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
)

// fakeQEMU returns a Runner whose binary answers --version and -M help like QEMU of the given version.
func fakeQEMU(t *testing.T, version string) *Runner {
	t.Helper()
	script := "#!/bin/sh\ncase $1 in\n--version) echo 'QEMU emulator version " + version +
		" (Debian 1:" + version + ")';;\n" +
		"-M) printf 'Supported machines are:\\npc-q35-10.0          Standard PC (Q35 + ICH9, " +
		"2009)\\nnone                 empty machine\\n';;\nesac\n"
	path := filepath.Join(t.TempDir(), "qemu")
	if err := os.WriteFile(path, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return &Runner{Store: vm.Store{RunDir: t.TempDir()}, Binary: path}
}

func TestProbeReadsVersionAndMachines(t *testing.T) {
	a, err := fakeQEMU(t, "10.0.2").Probe(context.Background())
	if err != nil || a.QEMUVersion != "10.0.2" || !slices.Equal(a.Machines, []string{"pc-q35-10.0", "none"}) ||
		a.FreeMiB <= 0 {
		t.Errorf("Probe() = %+v, %v; want version 10.0.2, two machines, some free memory", a, err)
	}
}

func TestProbeRejectsOldQEMU(t *testing.T) {
	for version, want := range map[string]string{"7.2.18": "too old", "nonsense": "no version"} {
		if _, err := fakeQEMU(t, version).Probe(context.Background()); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("Probe() of QEMU %s: error = %v; want %q", version, err, want)
		}
	}
	r := &Runner{Binary: "/nonexistent/qemu"}
	if _, err := r.Probe(context.Background()); err == nil || !strings.Contains(err.Error(), "/nonexistent/qemu") {
		t.Errorf("Probe() without QEMU: error = %v; want its path in it", err)
	}
}

// Memory that an instance has not allocated yet must count as used.
func TestUnallocatedMemoryIsReserved(t *testing.T) {
	r := &Runner{Store: vm.Store{RunDir: t.TempDir(),
		Specs: map[string]vm.Spec{"main1": {Guest: config.Guest{MemoryMiB: 1000}}}}}
	none, err := r.promisedMiB()
	if err != nil || none != 0 {
		t.Errorf("promisedMiB() without instances = %d, %v; want 0", none, err)
	}
	// Find treats any process with this argument as an instance.
	word := "socket,id=qmp,path=" + filepath.Join(r.Dir("main1", 3), vm.DaemonSocket) + ",server=on"
	cmd := exec.Command("sh", "-c", "read x", "sh", word)
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { in.Close(); _ = cmd.Wait() })
	var got int
	for end := time.Now().Add(5 * time.Second); got == 0 && time.Now().Before(end); time.Sleep(time.Millisecond) {
		if got, err = r.promisedMiB(); err != nil {
			t.Fatal(err)
		}
	}
	if got < 1000+vm.OverheadMiB-32 || got > 1000+vm.OverheadMiB {
		t.Errorf("promisedMiB() = %d; want 1000 plus the overhead, minus the shell's own memory", got)
	}
}
