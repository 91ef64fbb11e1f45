package qemu

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
)

// image creates an empty 8 MiB raw image and returns its path.
func image(t *testing.T, path string) string {
	t.Helper()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, 8<<20); err != nil {
		t.Fatal(err)
	}
	return path
}

// A real QEMU must accept every kind of firmware, disk and device, on both q35 and i440FX machines.
func TestQEMUAcceptsEveryDevice(t *testing.T) {
	dir, err := os.MkdirTemp("", "g") // keep it short: socket paths are limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	disks := []vm.Disk{}
	for i, d := range []vm.Disk{{Bus: vm.VirtioDisk}, {Bus: vm.SATA}, {Bus: vm.SATA, CD: true, ReadOnly: true},
		{Bus: vm.SCSI}, {Bus: vm.SCSI, CD: true, ReadOnly: true}} {
		d.Path, d.Format = image(t, filepath.Join(dir, vm.Node(i))), "raw"
		disks = append(disks, d)
	}
	all := vm.Spec{
		Guest: config.Guest{
			Name:        "all",
			MemoryMiB:   64,
			VCPUs:       1,
			Machine:     "pc-q35-10.0",
			CPU:         "max",
			TPM:         true,
			Display:     true,
			Agent:       true,
			HeartbeatMs: 1000,
			Watchdog:    vm.WatchdogReset,
			OS:          config.Windows,
		},
		Accel:    "tcg",
		Firmware: firmware.UEFI,
		StateDir: filepath.Join(dir, "all"),
		Disks:    disks,
	}
	secure, old := all, all
	secure.Name, secure.Firmware, secure.StateDir = "secure", firmware.UEFISecure, filepath.Join(dir, "secure")
	old.Name, old.Firmware, old.Machine, old.Watchdog, old.TPM = "old", firmware.BIOS, "pc-i440fx-10.0", vm.WatchdogPowerOff, false
	r := &Runner{Store: vm.Store{RunDir: dir, Specs: map[string]vm.Spec{}}, Binary: "qemu-system-x86_64"}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, s := range []vm.Spec{all, secure, old} {
		r.Specs[s.Name] = s
		if err := r.Start(ctx, s.Name, 1, false); err != nil {
			t.Errorf("Start() of %s = %v", s.Name, err)
			continue
		}
		for _, name := range []string{lineSocket, screenSocket, vm.AgentSocket} {
			c, err := net.Dial("unix", filepath.Join(r.Dir(s.Name, 1), name))
			if err != nil {
				t.Errorf("guest %s: %v", s.Name, err)
				continue
			}
			c.Close()
		}
		if _, err := r.Console(ctx, s.Name, 1); err != nil {
			t.Errorf("Console() of %s = %v", s.Name, err)
		}
		if err := r.ShutDown(ctx, s.Name, 1); err != nil {
			t.Errorf("ShutDown() of %s = %v", s.Name, err)
		}
		if _, err := r.Kill(ctx, s.Name, 1); err != nil {
			t.Fatal(err)
		}
	}
	if info, err := os.Stat(filepath.Join(all.StateDir, all.FirmwareFiles()[0])); err != nil || info.Size() != 528<<10 {
		t.Errorf("UEFI variables: %v, %v; want a file of 528 KiB", info, err)
	}
}

func TestHostDeviceIsPassedThrough(t *testing.T) {
	want := []string{"-device", "vfio-pci,id=host0,host=0000:08:00.0"}
	if got := deviceArguments(vm.Spec{Devices: []string{"0000:08:00.0"}}, ""); !slices.Equal(got, want) {
		t.Errorf("deviceArguments() = %q; want %q", got, want)
	}
}

// The first port's tap must keep its name, by which a new daemon finds the port of a running guest.
func TestEachPortHasItsOwnTap(t *testing.T) {
	r := &Runner{Store: vm.Store{RunDir: "/run/x"}}
	if a, b := r.Tap("g", 1, 0), r.Tap("g", 1, 1); a == b || a != vm.TapName("g.1") || len(b) > 15 {
		t.Errorf("Tap() = %q, %q; want two names of at most 15 bytes", a, b)
	}
}
