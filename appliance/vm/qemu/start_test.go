package qemu

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/migrate/qmp/qmptest"
)

func TestInstanceArguments(t *testing.T) {
	spec := vm.Spec{
		Guest: config.Guest{
			Name:      "main1",
			MemoryMiB: 512,
			VCPUs:     2,
			Machine:   "pc-q35-10.0",
			CPU:       "host",
			Kernel:    "/k",
			Initrd:    "/i",
			Cmdline:   "console=ttyS0",
		},
		Accel: "kvm",
		Ports: []vm.Port{{MAC: "52:54:00:00:01:01",
			Bridge: "br-bus"}},
	}
	words, err := arguments(spec, "/run/x/g/main1.3", false)
	if err != nil {
		t.Fatal(err)
	}
	line := strings.Join(words, " ")
	for _, want := range []string{"-M pc-q35-10.0",
		"-m 512", "-smp 2", "-accel kvm", "path=/run/x/g/main1.3/move.sock", "mac=52:54:00:00:01:01",
		"-sandbox on,", "-kernel /k -initrd /i -append console=ttyS0"} {
		if !strings.Contains(line, want) {
			t.Errorf("arguments() = %s; want %q in it", line, want)
		}
	}
	// The memory backend must have the machine's default RAM name, pc.ram.
	if want := "-m 512 -object memory-backend-memfd,id=pc.ram,size=512M,share=on,prealloc=on -machine " +
		"memory-backend=pc.ram"; !strings.Contains(line, want) {
		t.Errorf("arguments() = %s; want %q in it", line, want)
	}
	spec.Machine = "virt-10.0"
	if other, err := arguments(spec, "/d", false); err != nil || slices.Contains(other, "-object") {
		t.Errorf("arguments() of a machine whose RAM has another name = %v, %v; want no shared memory", other, err)
	}
	spec.Machine = "pc-q35-10.0"
	if strings.Contains(line, "-incoming") {
		t.Error("arguments() of a normal start contain -incoming")
	}
	incoming, err := arguments(spec, "/d", true)
	if strings.Contains(strings.Join(incoming, " "), "prealloc") {
		t.Error("an incoming instance preallocates its memory before the migrator has cleared it")
	}
	if err != nil || !slices.Contains(incoming, "-incoming") || !slices.Contains(incoming, "-S") {
		t.Errorf("arguments() of an incoming instance = %v, %v; want -S -incoming", incoming, err)
	}
}

func TestInstanceDirRoundTrip(t *testing.T) {
	r := &Runner{Store: vm.Store{RunDir: "/run/x"}}
	for name, want := range map[string]uint64{"main1.3": 3, "a-b.18446744073709551615": 1<<64 - 1} {
		guest, epoch, ok := vm.ParseDir(name)
		if !ok || epoch != want || filepath.Base(r.Dir(guest, epoch)) != name {
			t.Errorf("ParseDir(%q) = %q, %d, %v; want epoch %d", name, guest, epoch, ok, want)
		}
	}
	for _, bad := range []string{"", "main1", "main1.", ".3", "main1.x", "main1.-1"} {
		if guest, epoch, ok := vm.ParseDir(bad); ok && guest != "" {
			t.Errorf("ParseDir(%q) = %q, %d; want none", bad, guest, epoch)
		}
	}
}

func TestFailedStartReportsOutput(t *testing.T) {
	dir, err := os.MkdirTemp("", "g") // keep it short: socket paths are limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	qemu := filepath.Join(dir, "qemu")
	if err := os.WriteFile(qemu, []byte("#!/bin/sh\necho no such disk >&2\nexit 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	r := &Runner{Store: vm.Store{RunDir: dir,
		Specs: map[string]vm.Spec{"main1": {Guest: config.Guest{Name: "main1"}}}}, Binary: qemu}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := r.Start(ctx, "main1", 1, false); err == nil || !strings.Contains(err.Error(), "no such disk") {
		t.Errorf("Start() = %v; want an error with QEMU's output", err)
	}
	if instances, err := r.Find(); err != nil || len(instances) != 0 {
		t.Errorf("Find() = %v, %v; want no instance", instances, err)
	}
	if err := r.Start(ctx, "main1", 1, false); err == nil || !strings.Contains(err.Error(), "epoch") {
		t.Errorf("a second Start() with the same epoch = %v; want it refused", err)
	}
	if err := r.Start(ctx, "unknown", 1, false); err == nil ||
		!strings.Contains(err.Error(), "not in this host's configuration") {
		t.Errorf("Start() of an unknown guest = %v; want it refused", err)
	}
}

func TestStartRetriesDroppedHandshake(t *testing.T) {
	dir, err := os.MkdirTemp("", "g") // keep it short: socket paths are limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, vm.DaemonSocket)
	mute, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	answered := make(chan error)
	go func() { answered <- awaitMonitor(ctx, dir, nil) }()
	first, err := mute.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	mute.Close()
	qmptest.Serve(t, path, func(qmptest.Command) (string, error) { return "", nil })
	if err := <-answered; err != nil {
		t.Errorf("awaitMonitor() = %v; want the second connection to succeed", err)
	}
}
