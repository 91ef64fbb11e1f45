package instances

import (
	"maps"
	"slices"
	"strings"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Registration returns the part of a guest's definition that the cluster state needs for its decisions.
func Registration(g config.Guest) replicated.GuestSpec {
	replicate, byDefault := g.Replication()
	return replicated.GuestSpec{
		Name:            g.Name,
		MemoryMiB:       g.MemoryMiB,
		OwnCPUs:         g.OwnCPUs(),
		Group:           g.RedundancyGroup,
		BudgetMs:        g.BudgetMs,
		Preferred:       g.PreferredHost,
		LocalDisk:       HasLocalDisk(g),
		Replicate:       replicate,
		ReplicaOptional: byDefault,
		HostDevice:      len(g.Devices) > 0,
		Failover:        g.Failover,
		Standby:         standbyPolicy(g),
		Needs:           needs(g),
		Hypervisor:      g.Hypervisor,
	}
}

func standbyPolicy(g config.Guest) plan.StandbyPolicy {
	switch {
	case g.Standby == config.StandbyOff || !g.AllowsStandby():
		return plan.StandbyOff
	case g.Standby == config.StandbyWarm:
		return plan.StandbyWarm
	}
	return plan.StandbyAuto
}

// needs returns what guest g requires of a host, in the form of replicated.GuestSpec.Needs.
func needs(g config.Guest) string {
	var networks []string
	for _, p := range g.AllPorts() {
		networks = append(networks, p.Network)
	}
	return resources(g.Devices, networks)
}

// Offers returns what host h provides to guests, in the form of replicated.Host.Offers.
func Offers(h config.Host) string {
	networks := slices.Collect(maps.Keys(h.Networks))
	if h.BusBridge != "" {
		networks = append(networks, config.StationNetwork)
	}
	return resources(slices.Collect(maps.Keys(h.Devices)), networks)
}

func resources(devices, networks []string) string {
	var words []string
	for _, name := range devices {
		words = append(words, "device:"+name)
	}
	for _, name := range networks {
		words = append(words, "network:"+name)
	}
	slices.Sort(words)
	return strings.Join(slices.Compact(words), " ")
}

// HasLocalDisk reports whether the guest has a local disk, which ties its start to the host where it last ran.
func HasLocalDisk(g config.Guest) bool {
	return slices.ContainsFunc(g.Disks, func(d config.Disk) bool { return d.Kind == config.DiskLocal })
}

// LocalDiskPaths returns the paths of the guest's local disks.
func LocalDiskPaths(g config.Guest) (paths []string) {
	for _, d := range g.Disks {
		if d.Kind == config.DiskLocal {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

// CheckSpec returns what this host lacks to run the guest under the settings of site.
func (h *Host) CheckSpec(site config.Site, g config.Guest) (missing []string, hasDisks bool) {
	self, _ := site.Host(h.Self)
	f := plan.Fit{
		Server: true, Needs: Registration(g).Resources(),
		Has: plan.Resources{Hypervisor: self.Hypervisor, Named: Offers(self)},
	}
	for _, reason := range f.Reasons(plan.ByDesign) {
		missing = append(missing, reason.String())
	}
	if f.Blocked(plan.OtherKind) {
		return missing[:1], false
	}
	more, hasDisks := h.Hypervisor.Missing(vm.SpecOf(site, self, g))
	return append(missing, more...), hasDisks
}

// RAMBytes returns the maximum memory size that the guest's migration stream may announce.
func (h *Host) RAMBytes(guest string) uint64 {
	return uint64(h.Hypervisor.AllSpecs()[guest].MemoryMiB+overheadMiB) << 20
}

// overheadMiB is the memory that a migration stream may announce in addition to the guest's RAM: video memory (at
// most 512 MiB for QEMU's VGA), firmware and ROMs.
const overheadMiB = 512 + 64
