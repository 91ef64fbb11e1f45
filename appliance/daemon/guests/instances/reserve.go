package instances

import (
	"context"
	"slices"
	"time"

	"bumpless/appliance/host/cgroup"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm/qemu"
)

const (
	reserveInterval = time.Second
	reserveTimeout  = time.Minute // for systemd
)

// Reserve keeps the daemon, and under systemd all other programs, off the CPUs and the memory that are meant
// for guests. It follows the configuration until ctx ends.
func (h *Host) Reserve(ctx context.Context) error {
	var cpus []int
	memoryMiB := -1
	for more := true; more; more = clock.Tick(ctx, reserveInterval) {
		nextCPUs, nextMiB := h.GuestCPUs(), h.Config.Host(h.Self).MemoryForGuestsMiB
		if slices.Equal(nextCPUs, cpus) && nextMiB == memoryMiB {
			continue
		}
		h.reserveInSystemd(ctx, nextMiB, nextCPUs, len(cpus) > 0)
		if err := qemu.KeepOff(nextCPUs); err != nil {
			return err
		}
		cpus, memoryMiB = nextCPUs, nextMiB
	}
	return nil
}

// reserveInSystemd sets systemd's limits on the CPUs and memory of programs other than guests. restricted is true if an
// earlier call has taken CPUs from them.
func (h *Host) reserveInSystemd(ctx context.Context, memoryMiB int, cpus []int, restricted bool) {
	if _, err := cgroup.Own(); err != nil {
		return // `bumpless doctor` reports it
	}
	ctx, cancel := context.WithTimeout(ctx, reserveTimeout)
	defer cancel()
	err := cgroup.Prefer(ctx, memoryMiB, cpus)
	if err == nil && restricted && len(cpus) == 0 {
		err = cgroup.ReleaseCPUs(ctx)
	}
	if err != nil {
		h.Log.Warn("cannot reserve CPUs and memory for guests; other programs may slow them down", "error", err)
	}
}
