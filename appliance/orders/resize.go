package orders

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/cluster"
	"bumpless/appliance/config"
	"bumpless/ha/replicated"
)

// resizeGuest edits the sizes in a guest's definition.
func (b *Backend) resizeGuest(ctx context.Context, state replicated.State, by api.Caller, r api.GuestRequest) (api.Accepted, error) {
	was := b.known(state, r.Guest)
	if was.Name == "" {
		return api.Accepted{}, cluster.Refusal(replicated.UnknownGuest(r.Guest))
	}
	g, changes, err := resized(was, r.Size)
	if err != nil {
		return api.Accepted{}, err
	}
	if len(changes) == 0 {
		return api.Accepted{Text: "guest " + g.Name + " has that size already"}, nil
	}
	if g.MemoryMiB > was.MemoryMiB {
		if err := hasRoom(state, state.Guests[g.Name], g.MemoryMiB); err != nil {
			return api.Accepted{}, err
		}
	}
	text, err := g.Definition()
	if err != nil {
		return api.Accepted{}, err
	}
	a, err := b.defineGuest(ctx, state, by, api.GuestRequest{Change: api.EditGuest, Guest: g.Name, Definition: string(text),
		File: "definition of " + g.Name, Was: state.Guests[g.Name].Defined, DryRun: r.DryRun})
	a.Plan = append(changes, a.Plan...)
	return a, err
}

// resized returns the guest with that size, and a line for each change.
func resized(g config.Guest, size api.GuestSize) (_ config.Guest, changes []string, _ error) {
	set := func(field string, value *int, to int) {
		if to != 0 && to != *value {
			changes = append(changes, fmt.Sprintf("%s: from %d to %d", field, *value, to))
			*value = to
		}
	}
	set("memory_mib", &g.MemoryMiB, size.MemoryMiB)
	set("vcpus", &g.VCPUs, size.VCPUs)
	g.Disks = slices.Clone(g.Disks)
	for _, path := range slices.Sorted(maps.Keys(size.DisksMiB)) {
		i := slices.IndexFunc(g.Disks, func(d config.Disk) bool { return d.Path == path })
		switch {
		case i < 0:
			return g, nil, refuse(replicated.Unknown, "guest %s has no disk %.200q: `bumpless guest export %s` shows their paths", g.Name, path, g.Name)
		case g.Disks[i].Kind != config.DiskLocal:
			return g, nil, refuse(replicated.Malformed, "disk %s is not local: stop the guest, and use the storage's own tool, such as `qemu-img resize`", path)
		case size.DisksMiB[path] < g.Disks[i].SizeMiB:
			return g, nil, refuse(replicated.Malformed, "disk %s has %d MiB, and is not made smaller: that would lose data", path, g.Disks[i].SizeMiB)
		}
		set("size_mib of "+path, &g.Disks[i].SizeMiB, size.DisksMiB[path])
	}
	return g, changes, nil
}

// hasRoom refuses more memory than is free where the guest runs or has its disks: it could not be
// started again there after a crash.
func hasRoom(s replicated.State, g replicated.Guest, memoryMiB int) error {
	for _, host := range []string{g.Owner, g.DiskHost} {
		if free := s.FreeMiB(host, g.Name); s.Hosts[host].MemoryMiB > 0 && free < memoryMiB {
			return refuse(replicated.NoRoom, "host %s has %d MiB for guest %s, not %d: move this guest or another one first", host, free, g.Name, memoryMiB)
		}
	}
	return nil
}
