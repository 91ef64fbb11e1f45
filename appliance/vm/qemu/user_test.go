package qemu

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/child"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
)

func TestEachGuestHasItsOwnUID(t *testing.T) {
	if a, b := guestUID("a"), guestUID("b"); a == b || a < 1<<16 || b < 1<<16 {
		t.Errorf("guestUID() = %d and %d; want two different users", a, b)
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
		Guest:    config.Guest{Name: "a", MemoryMiB: 64, VCPUs: 1, Machine: "pc-q35-10.0", CPU: "max"},
		Accel:    "tcg",
		Firmware: firmware.BIOS,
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
	want := fmt.Sprintf("Uid:\t%[1]d\t%[1]d\t%[1]d\t%[1]d\n", guestUID(s.Name))
	if err != nil || child.CanChangeUser() && !strings.Contains(string(status), want) {
		t.Errorf("status of the QEMU process = %s, %v; want %q", status, err, want)
	}
	for _, kind := range []string{"net", "ipc", "uts"} {
		ours, _ := os.Readlink("/proc/self/ns/" + kind)
		if its, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", instances[0].PID, kind)); err != nil ||
			child.CanChangeUser() && its == ours {
			t.Errorf("QEMU's namespace = %s, %v; want a different one from the test's", its, err)
		}
	}
}
