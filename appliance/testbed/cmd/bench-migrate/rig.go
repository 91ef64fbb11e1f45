package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"bumpless/appliance/config"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/pair"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/vm"
)

const guestName = pair.Guest

var hosts = pair.Hosts

// rig is two hosts and one guest. Each run moves the guest from its current host to the other.
type rig struct {
	*pair.Pair
	cache    string // folder with the kernel and initramfs of the protection guest
	load     load
	cable    cable // zero until setLink is first called
	endDelay func() error
}

func newRig(dir, binary, cache string) (*rig, error) {
	p, err := pair.New(dir, binary)
	return &rig{Pair: p, cache: cache}, err
}

func (g *rig) close() error { return errors.Join(g.setDelay(0), g.Close()) }

// spec returns the VM specification of a guest with this load.
func (l load) spec(cache string, settings protection.Settings) vm.Spec {
	s := vm.Spec{
		Guest: config.Guest{
			Name:      guestName,
			MemoryMiB: l.memoryMiB(),
			VCPUs:     1,
			Machine:   "pc-q35-10.0",
			CPU:       "max",
			Kernel:    filepath.Join(cache, "guest-vmlinuz"),
			Initrd:    filepath.Join(cache, "guest-initrd"),
			Cmdline:   testbed.BootLine + " " + settings.CommandLine(),
		},
		Accel: "tcg",
		Ports: []vm.Port{{
			MAC:    "52:54:00:00:00:01",
			Bridge: testbed.BusBridge,
		}},
	}
	if l.program != "" {
		s.Disks = []vm.Disk{{Path: userland(cache), Format: "raw", ReadOnly: true}}
	}
	return s
}

// userland returns the path of the disk image that `make guest-userland` builds.
func userland(cache string) string { return filepath.Join(cache, "guest-userland.img") }

// boot starts a guest with the load on the first host, and waits until the load
// runs.
func (g *rig) boot(ctx context.Context, l load) error {
	g.load = l
	settings := protection.Defaults()
	settings.Dirty, settings.Load = l.regions, l.program
	if _, err := os.Stat(userland(g.cache)); err != nil && l.program != "" {
		return fmt.Errorf("boot the guest for %s: %w: run `make guest-userland`", l.name, err)
	}
	if err := g.Boot(ctx, settings, func(string) vm.Spec { return l.spec(g.cache, settings) }); err != nil {
		return fmt.Errorf("%s: %w", l.name, err)
	}
	return nil
}
