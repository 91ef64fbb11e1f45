package qemu

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
	"bumpless/migrate/qmp"
)

// vm.PortName assumes that exactly one device precedes the ports on the PCI bus.
func TestOneDevicePrecedesThePorts(t *testing.T) {
	words, err := arguments(vm.Spec{
		Guest: config.Guest{
			Name:        "g",
			MemoryMiB:   64,
			VCPUs:       1,
			Machine:     "pc-q35-10.0",
			CPU:         "max",
			Kernel:      "k",
			Initrd:      "i",
			Display:     true,
			Agent:       true,
			HeartbeatMs: 1000,
		},
		Accel: "tcg",
		Ports: []vm.Port{{MAC: "52:54:00:00:00:01", Bridge: "br0"}},
	}, "/run/g", false)
	if err != nil {
		t.Fatal(err)
	}
	var devices []string
	for i, word := range words {
		if word == "-device" {
			name, _, _ := strings.Cut(words[i+1], ",")
			devices = append(devices, name)
		}
	}
	if len(devices) < 2 || devices[0] != "virtio-rng-pci" || devices[1] != "virtio-net-pci" {
		t.Errorf("devices by PCI slot = %q; want virtio-rng-pci, then the port", devices)
	}
}

// A real QEMU must accept the hardware of an imported guest, and both firmwares must give the devices their addresses.
func TestQEMUKeepsImportedHardware(t *testing.T) {
	dir, err := os.MkdirTemp("", "g") // keep it short: socket paths are limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	r := &Runner{Store: vm.Store{RunDir: dir, Specs: map[string]vm.Spec{}}, Binary: "qemu-system-x86_64"}
	ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
	defer cancel()
	q35 := []vm.PCIAddress{{Bus: 7}, {Slot: 1}, {Bus: 3}}
	for name, c := range map[string]struct {
		machine   string
		firmware  firmware.Kind
		addresses []vm.PCIAddress
	}{
		"bios": {"pc-q35-10.0", firmware.BIOS, q35},
		"uefi": {"pc-q35-10.0", firmware.UEFI, q35},
		"old":  {"pc-i440fx-10.0", firmware.BIOS, []vm.PCIAddress{{Slot: 0x1f}, {Slot: 2}}},
	} {
		s := vm.Spec{
			Guest: config.Guest{
				Name:      name,
				MemoryMiB: 128,
				VCPUs:     2,
				Machine:   c.machine,
				CPU: "max,kvm-pv-eoi=on,pmu=off,kvm-hint-dedicated=on,kvm-poll-control=off," +
					"kvm-pv-ipi=on,kvm-pv-unhalt=on,kvm=off,kvmclock=off",
				Topology:   config.Topology{Sockets: 2},
				UUID:       "6c1b5f0e-3b0f-4a38-9f6a-0c2f4b1a2d3e",
				SMBIOS:     map[string]string{},
				OEMStrings: []string{"a,b", "c"},
				Clock:      "utc-12600s",
				Disable:    []string{config.HPET, config.S3, config.S4, config.VMPort},
			},
			Accel:    "tcg",
			Firmware: c.firmware,
			StateDir: filepath.Join(dir, name),
		}
		for _, table := range config.SMBIOSFields {
			for _, field := range table.Fields {
				s.SMBIOS[table.Table+"_"+field] = "Relays, Inc."
			}
		}
		s.SMBIOS["bios_release"] = "1.2"
		for _, a := range c.addresses {
			s.Disks = append(s.Disks, vm.Disk{Bus: vm.VirtioDisk, Address: a, Serial: "LIC 1", ReadOnly: a.Bus == 3})
		}
		s.Disks = append(s.Disks, vm.Disk{Bus: vm.SATA, Serial: "1", WWN: "5000c50015ea71ad"},
			vm.Disk{Bus: vm.SCSI, Serial: strings.Repeat("s", 36), WWN: "5000c50015ea71ae", ReadOnly: true})
		for i := range s.Disks {
			s.Disks[i].Path, s.Disks[i].Format = image(t, filepath.Join(dir, name+vm.Node(i))), "raw"
		}
		r.Specs[name] = s
		if err := r.Start(ctx, name, 1, false); err != nil {
			t.Errorf("Start() of %s = %v", name, err)
			continue
		}
		checkHardware(ctx, t, r.DaemonSocket(name, 1), s, c.addresses)
		if _, err := r.Kill(context.WithoutCancel(ctx), name, 1); err != nil {
			t.Fatal(err)
		}
	}
}

// pciDevice is an entry in the result of query-pci.
type pciDevice struct {
	Bus, Slot int
	ID        string                         `json:"qdev_id"`
	Bridge    *struct{ Devices []pciDevice } `json:"pci_bridge"`
}

// checkHardware compares a running QEMU with s, whose first disks have the given addresses.
func checkHardware(ctx context.Context, t *testing.T, socket string, s vm.Spec, want []vm.PCIAddress) {
	q, err := qmp.Dial(ctx, socket)
	if err != nil {
		t.Error(err)
		return
	}
	defer q.Close()
	var id struct{ UUID string }
	if err := q.Execute(ctx, "query-uuid", nil, &id); err != nil || id.UUID != s.UUID {
		t.Errorf("%s: query-uuid = %s, %v; want %s", s.Name, id.UUID, err, s.UUID)
	}
	var rtc struct {
		Hour   int `json:"tm_hour"`
		Minute int `json:"tm_min"`
	}
	err = q.Execute(ctx, "qom-get", map[string]string{"path": "/machine", "property": "rtc-time"}, &rtc)
	local := time.Now().UTC().Add(-12600 * time.Second)
	if behind := (local.Hour()*60 + local.Minute() - rtc.Hour*60 - rtc.Minute + 1441) % 1440; err != nil || behind > 5 {
		t.Errorf("%s: the clock shows %+v, %v; want %s", s.Name, rtc, err, local.Format("15:04"))
	}
	got := make([]vm.PCIAddress, len(want))
	for ; !slices.Equal(got, want); time.Sleep(100 * time.Millisecond) { // until the firmware has numbered the buses
		var buses []struct{ Devices []pciDevice }
		if err := q.Execute(ctx, "query-pci", nil, &buses); err != nil {
			t.Errorf("%s: the disks are at %v, %v; want %v", s.Name, got, err, want)
			return
		}
		for queue := buses[0].Devices; len(queue) > 0; queue = queue[1:] {
			d, n := queue[0], 0
			if d.Bridge != nil {
				queue = append(queue, d.Bridge.Devices...)
			}
			if _, err := fmt.Sscanf(d.ID, "disk%d", &n); err == nil {
				got[n] = vm.PCIAddress{Bus: d.Bus, Slot: d.Slot}
			}
		}
	}
}

func TestPreferredCPUGivesWay(t *testing.T) {
	s := vm.Spec{Guest: config.Guest{PreferredCPUs: []int{6, 5, 9}}, HostCPUs: []int{4, 5, 6}}
	for vcpu, want := range []int{6, 4, 4} {
		if got := chooseCPU(s, vcpu, map[int]int{5: 1}); got != want {
			t.Errorf("chooseCPU(%d) = %d; want %d", vcpu, got, want)
		}
	}
}
