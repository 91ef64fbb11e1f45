package qemu

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
	"bumpless/migrate/nbd"
	"bumpless/migrate/qemu"
)

func TestEachGuestHasItsOwnUID(t *testing.T) {
	a, b, card := vm.Spec{Name: "a"}, vm.Spec{Name: "b", Disks: []vm.Disk{{Local: true}}}, vm.Spec{Name: "c",
		Ports: []vm.Port{{StandbyFor: "0000:07:00.0"}}}
	if uid(a) == uid(b) || uid(a) < firstUID || uid(b) < firstUID || uid(card) != 0 {
		t.Errorf("uid() = %d, with a local disk %d, with a standby port %d; want two different users, then root",
			uid(a), uid(b), uid(card))
	}
	for ids, want := range map[string]bool{
		"         0          0 4294967295\n":  true,
		"0 1000 1\n":                          false,
		"0 0 65536\n65536 65536 4294901759\n": true,
		"":                                    false,
	} {
		if got := hasUsers(ids); got != want {
			t.Errorf("hasUsers(%q) = %v; want %v", ids, got, want)
		}
	}
}

// Once its guest runs, a real QEMU must not be root and must not be in the host's network namespace.
func TestQEMUIsConfined(t *testing.T) {
	dir, err := os.MkdirTemp("", "g") // keep it short: socket paths are limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	s := vm.Spec{
		Name:      "a",
		MemoryMiB: 64,
		VCPUs:     1,
		Machine:   "pc-q35-10.0",
		CPU:       "max",
		Accel:     "tcg",
		Firmware:  firmware.BIOS,
	}
	r := &Runner{Store: vm.Store{RunDir: dir, Specs: map[string]vm.Spec{"a": s}}, Binary: "qemu-system-x86_64"}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := r.Start(ctx, "a", 1, false); err != nil {
		t.Fatal(err)
	}
	defer r.Kill(ctx, "a", 1)
	instances, err := r.Find()
	if err != nil || len(instances) != 1 {
		t.Fatalf("Find() = %v, %v; want the instance", instances, err)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", instances[0].PID))
	want := fmt.Sprintf("Uid:\t%[1]d\t%[1]d\t%[1]d\t%[1]d\n", uid(s))
	if err != nil || canChangeUser() && !strings.Contains(string(status), want) {
		t.Errorf("status of the QEMU process = %s, %v; want %q", status, err, want)
	}
	for _, kind := range []string{"net", "ipc", "uts"} {
		ours, _ := os.Readlink("/proc/self/ns/" + kind)
		if its, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", instances[0].PID, kind)); err != nil ||
			canChangeUser() && its == ours {
			t.Errorf("QEMU's namespace = %s, %v; want a different one from the test's", its, err)
		}
	}
}

// Two real QEMUs mirror a local disk as in a move. Although neither is root, one must connect to a socket and the
// other must listen on one.
func TestALocalDiskIsMirroredWithoutRoot(t *testing.T) {
	dir, err := os.MkdirTemp("", "g") // keep it short: socket paths are limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	r := &Runner{Store: vm.Store{RunDir: dir, Specs: map[string]vm.Spec{}}, Binary: "qemu-system-x86_64"}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, name := range []string{"from", "to"} {
		disk := vm.Disk{Path: filepath.Join(dir, "disks", name), Format: "raw", Local: true, SizeMiB: 1}
		if err := vm.MakeImage(disk, "qemu-img"); err != nil {
			t.Fatal(err)
		}
		r.Specs[name] = vm.Spec{
			Name:      name,
			MemoryMiB: 64,
			VCPUs:     1,
			Machine:   "pc-q35-10.0",
			CPU:       "max",
			Accel:     "tcg",
			Firmware:  firmware.BIOS,
			Disks:     []vm.Disk{disk},
		}
		if err := r.Start(ctx, name, 1, name == "to"); err != nil {
			t.Fatal(err)
		}
		defer r.Kill(ctx, name, 1)
	}
	if err := os.WriteFile(filepath.Join(dir, "disks", "from"), bytes.Repeat([]byte("bumpless"), 1<<17),
		0o600); err != nil {
		t.Fatal(err)
	}
	to, from := qemu.NewDestination(r.MoveSocket("to", 1)), qemu.NewSource(r.MoveSocket("from", 1))
	defer to.Close()
	defer from.Close()
	_, ram, err := to.Prepare(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer ram.Close()
	exported, err := to.Export(ctx, []string{"d0"})
	if err != nil {
		t.Fatal(err)
	}
	if err := from.Check(ctx); err != nil {
		t.Fatal(err)
	}
	l, err := nbd.Listen(from.DiskSocket())
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go joinOne(l, exported)
	if err := errors.Join(from.AttachTarget(ctx, "d0"), from.StartMirror(ctx, "d0")); err != nil {
		t.Fatal(err)
	}
	for all := false; !all; time.Sleep(10 * time.Millisecond) {
		if all, _, err = from.InStep(ctx, []string{"d0"}); err != nil {
			t.Fatal(err)
		}
	}
	if b, err := os.ReadFile(filepath.Join(dir, "disks", "to")); err != nil ||
		!bytes.HasSuffix(b, []byte("bumplessbumpless")) {
		t.Errorf("the mirror ends with %q, %v; want the source disk's content", b[max(0, len(b)-16):], err)
	}
}

// joinOne accepts one connection from l and relays it to the unix socket at path.
func joinOne(l net.Listener, path string) {
	one, err := l.Accept()
	if err != nil {
		return
	}
	other, err := net.Dial("unix", path)
	if err != nil {
		one.Close()
		return
	}
	go io.Copy(one, other)
	_, _ = io.Copy(other, one)
}
