package control

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// resizeGuest edits the sizes in a guest's definition.
func (b *Backend) resizeGuest(ctx context.Context, by api.Caller, r api.ResizeRequest) (api.Accepted, error) {
	state, err := b.Cluster.StateForRequest(ctx)
	if err != nil {
		return api.Accepted{}, err
	}
	site, err := b.newestConfig(state)
	if err != nil {
		return api.Accepted{}, err
	}
	was, known := site.Guest(r.Guest)
	if !known {
		return api.Accepted{}, cluster.Refusal(replicated.UnknownGuest(r.Guest))
	}
	g, changes, err := resized(was, r.Size)
	if err != nil {
		return api.Accepted{}, err
	}
	if len(changes) == 0 {
		return api.Accepted{
			Text: "the definition of guest " + g.Name +
				" has that size already; a running guest gets it at its next start",
		}, nil
	}
	if g.MemoryMiB > was.MemoryMiB {
		if err := hasRoom(state, state.Guests[g.Name], g.MemoryMiB); err != nil {
			return api.Accepted{}, err
		}
	}
	text := g.YAML()
	for _, host := range neededHosts(state.Guests[g.Name]) {
		if err := b.checkPrerequisites(ctx, host, replicated.Guest{
			GuestSpec:  replicated.GuestSpec{Name: g.Name},
			Definition: string(text),
		}); err != nil {
			return api.Accepted{}, err
		}
	}
	a, err := b.editGuest(ctx, by, api.GuestRequest{
		Guest:      g.Name,
		Definition: string(text),
		File:       g.Name,
		PrevIndex:  state.Guests[g.Name].Defined,
		DryRun:     r.DryRun,
	})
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
	if g.Topology != (config.Topology{}) && g.Topology.VCPUs() != g.VCPUs {
		g.Topology, changes = config.Topology{}, append(changes, "topology: one socket, with a core for each vCPU")
	}
	if len(g.PreferredCPUs) > 0 && len(g.PreferredCPUs) != g.VCPUs {
		g.PreferredCPUs, changes = nil, append(changes, "preferred_cpus: removed")
	}
	g.Disks = slices.Clone(g.Disks)
	for _, path := range slices.Sorted(maps.Keys(size.DisksMiB)) {
		i := slices.IndexFunc(g.Disks, func(d config.Disk) bool { return d.Path == path })
		switch {
		case i < 0:
			return g, nil, api.Refusef(replicated.NotFound,
				"guest %s has no disk %.200q: `bumpless guest export %s` shows their paths", g.Name, path, g.Name)
		case g.Disks[i].Kind != config.DiskLocal:
			return g, nil, api.Refusef(replicated.Malformed,
				"disk %s is not local: stop the guest, and use the storage's own tool, such as `qemu-img resize`", path)
		case size.DisksMiB[path] < g.Disks[i].SizeMiB:
			return g, nil, api.Refusef(replicated.Malformed,
				"disk %s has %d MiB, and is not made smaller: that would lose data", path, g.Disks[i].SizeMiB)
		}
		set("size_mib of "+path, &g.Disks[i].SizeMiB, size.DisksMiB[path])
	}
	return g, changes, nil
}

// neededHosts returns the hosts that a restart or failover of the guest depends on: its current host, and the hosts
// of its local disks and their replicas.
func neededHosts(g replicated.Guest) []string {
	hosts := slices.DeleteFunc([]string{g.Owner, g.DiskHost, g.Replica.Host}, func(h string) bool { return h == "" })
	return slices.Compact(hosts)
}

// hasRoom returns an error if a needed host lacks the memory, or if the new size would leave the guest without a
// second server. Moves and failovers use the new size immediately.
func hasRoom(s replicated.State, g replicated.Guest, memoryMiB int) error {
	larger := g
	larger.MemoryMiB = memoryMiB
	for _, host := range neededHosts(g) {
		if refusal := replicated.Unfit(g.Name, s.Fit(host, larger), plan.NoMemory); refusal != nil {
			return cluster.Refusal(refusal)
		}
	}
	var lost *replicated.Refusal
	left := 0
	for _, host := range slices.Sorted(maps.Keys(s.Hosts)) {
		if s.Fit(host, g).Blocked(plan.ByDesign | plan.NoMemory) {
			continue
		}
		f := s.Fit(host, larger)
		if lost = cmp.Or(replicated.Unfit(g.Name, f, plan.NoMemory), lost); !f.Blocked(plan.NoMemory | plan.Lacking) {
			left++
		}
	}
	if lost != nil && left < 2 {
		lost.Text += "; the guest could neither move nor fail over; `bumpless guest edit " + g.Name + "` accepts that"
		return cluster.Refusal(lost)
	}
	return nil
}
