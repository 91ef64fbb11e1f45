package guestadd

import (
	"cmp"
	"context"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/vm/importer"
	"bumpless/ha/plan"
)

// ChooseServers sets the preferred host of each guest whose local disks are created now, and the paths of the disks
// that are uploaded. asked and onHost are Import.PreferredHost and Import.OnHost.
func ChooseServers(
	ctx context.Context, conn api.Conn, site config.Site, guests []importer.Imported, asked string, onHost bool,
) error {
	status, err := api.GetStatus.Call(ctx, conn, api.Nothing{})
	if err != nil {
		return err
	}
	for n := range guests {
		m := &guests[n]
		g := &m.Guest
		taken := partnerHosts(site, status, guests, n)
		if g.PreferredHost == asked && slices.Contains(taken, asked) && len(guests) > 1 {
			g.PreferredHost = "" // the flag applies to one partner only
		}
		if g.PreferredHost == "" && createsLocalDisk(*m) {
			if g.PreferredHost = bestServer(site, status, *g, taken); g.PreferredHost == "" {
				return api.Refusef("insufficient-resources",
					"guest %s: every server has a guest of group %s, or runs another hypervisor: "+
						"choose a server with --preferred-host", g.Name, cmp.Or(g.RedundancyGroup, "-"))
			}
		}
		m.Relocate(site.DiskDir(), onHost && g.PreferredHost == status.Host)
		for h := range status.Hosts {
			if status.Hosts[h].Name == g.PreferredHost {
				status.Hosts[h].FreeMemoryMiB -= g.MemoryMiB
			}
		}
	}
	return nil
}

// createsLocalDisk reports whether the guest has a local disk that can be created on any server.
func createsLocalDisk(m importer.Imported) bool {
	for n, d := range m.Guest.Disks {
		copied := slices.ContainsFunc(m.Copies, func(c importer.Copy) bool { return c.Disk == n })
		if d.Kind == config.DiskLocal && (copied || d.Image != "") {
			return true
		}
	}
	return false
}

// partnerHosts returns the servers on which the partners of guests[n] run or will start.
func partnerHosts(site config.Site, status api.Status, guests []importer.Imported, n int) (hosts []string) {
	g := guests[n].Guest
	if g.RedundancyGroup == "" {
		return nil
	}
	for _, other := range status.Guests {
		if other.Group == g.RedundancyGroup && other.Name != g.Name {
			defined, _ := site.Guest(other.Name)
			hosts = append(hosts, cmp.Or(other.Owner, defined.PreferredHost))
		}
	}
	for k, other := range guests {
		// Redundant partners must start on different servers. A partner that comes later in the list counts only if it
		// prefers a different server than this guest; otherwise the partner is placed elsewhere.
		if other.Guest.RedundancyGroup == g.RedundancyGroup && (k < n || other.Guest.PreferredHost != g.PreferredHost) {
			hosts = append(hosts, other.Guest.PreferredHost)
		}
	}
	return hosts
}

// bestServer returns the server on which a new guest should start, or "" if all are taken. It prefers a server that
// is in service and has room for the guest, and among those the server that receives the upload.
func bestServer(site config.Site, status api.Status, g config.Guest, taken []string) (best string) {
	bestRank := -1
	for _, h := range status.Hosts {
		host, _ := site.Host(h.Name)
		if host.Role != config.Server || host.Hypervisor != cmp.Or(g.Hypervisor, config.QEMUHypervisor) ||
			slices.Contains(taken, h.Name) {
			continue
		}
		rank := 0
		for _, good := range []bool{h.Service == plan.InService, h.FreeMemoryMiB >= g.MemoryMiB, h.Name == status.Host} {
			if rank *= 2; good {
				rank++
			}
		}
		if rank > bestRank {
			best, bestRank = h.Name, rank
		}
	}
	return best
}
