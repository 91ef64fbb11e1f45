package control

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/replicated"
)

// chooseImages sets define.DiskHost to the server whose images of its local disks the guest g starts on, or to "" if no
// server has them. checks has the answers of the servers that can run g. preferredWins lets g's preferred host win
// over images that were modified later, unless their marks prove that they are newer.
func chooseImages(
	state replicated.State, g config.Guest, define *replicated.DefineGuest, checks map[string]api.GuestCheck,
	preferredWins bool,
) error {
	checks = maps.Clone(checks)
	maps.DeleteFunc(checks, func(_ string, c api.GuestCheck) bool { return !c.HasDisks })
	if len(checks) == 0 {
		return nil
	}
	if host := formerDiskHost(state, g, define.Disks, checks); host != "" {
		define.DiskHost = host
		return nil
	}
	var hosts, written []string
	for _, host := range slices.Sorted(maps.Keys(checks)) {
		if !superseded(state, checks, host) {
			hosts = append(hosts, host)
			written = append(written, fmt.Sprintf("%s (last modified %s)", host,
				time.UnixMilli(checks[host].DisksModifiedMs).Format("2006-01-02 15:04:05 MST")))
		}
	}
	maps.DeleteFunc(checks, func(host string, _ api.GuestCheck) bool { return !slices.Contains(hosts, host) })
	switch newer := newerDisks(checks, g.PreferredHost); {
	case len(hosts) == 0:
		return api.Refusef(replicated.DiskElsewhere,
			"the servers have only unfinished or outdated copies of guest %s's local disks: see `bumpless disk list`",
			g.Name)
	case newer != "" && !preferredWins:
		return api.Refusef(replicated.DiskElsewhere,
			"%s have images of guest %s's local disks, and its preferred host has the older images: "+
				"set preferred_host to %s, or delete the images that are outdated", strings.Join(written, " and "),
			g.Name, newer)
	case slices.Contains(hosts, g.PreferredHost):
		define.DiskHost = g.PreferredHost
	case len(hosts) > 1:
		return api.Refusef(replicated.DiskElsewhere,
			"%s have images of guest %s's local disks: pass --preferred-host HOST to choose which images to use",
			strings.Join(written, " and "), g.Name)
	default:
		define.DiskHost = hosts[0]
	}
	define.NewImages = true
	return nil
}

// formerDiskHost returns the host with the newest data of a removed guest that had g's name and one of the paths. It
// returns "" if there is none, or if g is given other images. checks has the servers with images.
func formerDiskHost(state replicated.State, g config.Guest, paths []string, checks map[string]api.GuestCheck) string {
	n := slices.IndexFunc(state.RemovedDisks, func(r replicated.RemovedDisks) bool {
		return r.Guest == g.Name && state.IsMember(r.DiskHost) &&
			slices.ContainsFunc(r.Disks.List, func(d replicated.Disk) bool { return slices.Contains(paths, d.Path) })
	})
	if _, known := state.Guests[g.Name]; n < 0 || known {
		return ""
	}
	r := state.RemovedDisks[n]
	// hasOthers reports whether the host has a file that is not the removed guest's image at that path.
	hasOthers := func(host string) bool {
		return slices.ContainsFunc(checks[host].Images, func(i api.LocalImage) bool {
			d, had := r.Disks.Find(i.Path)
			return had && d.ID != i.ID
		})
	}
	for host := range checks {
		// A file on another server counts if the user has chosen that server, or if the former images are gone.
		if hasOthers(host) && (host == r.DiskHost || host == g.PreferredHost || !checks[r.DiskHost].HasDisks) {
			return ""
		}
	}
	return r.DiskHost
}

// superseded reports whether an image on host is an unfinished copy, or whether another server has had a later
// generation of it.
func superseded(state replicated.State, checks map[string]api.GuestCheck, host string) bool {
	return slices.ContainsFunc(checks[host].Images, func(i api.LocalImage) bool {
		for _, r := range state.RemovedDisks {
			if d, _ := r.Disks.Find(i.Path); i.ID != "" && d.ID == i.ID && i.Generation < r.Disks.Generation &&
				state.IsMember(r.DiskHost) {
				return true
			}
		}
		for _, other := range checks {
			if slices.ContainsFunc(other.Images, func(o api.LocalImage) bool {
				return i.ID != "" && o.ID == i.ID && !o.Incomplete && o.Generation > i.Generation
			}) {
				return true
			}
		}
		return i.Incomplete
	})
}

// newerDisks returns the host whose images of a guest's local disks were written last, if host has older
// ones. Otherwise it returns "".
func newerDisks(checks map[string]api.GuestCheck, host string) (newer string) {
	if !checks[host].HasDisks {
		return ""
	}
	newest := checks[host].DisksModifiedMs
	for _, other := range slices.Sorted(maps.Keys(checks)) {
		if c := checks[other]; c.HasDisks && c.DisksModifiedMs > newest {
			newer, newest = other, c.DisksModifiedMs
		}
	}
	return newer
}

// inTheWay describes the files that keep the host of check from receiving a guest's local disks.
func inTheWay(check api.GuestCheck) (list []string) {
	for _, i := range check.Images {
		if i.InTheWay != "" {
			list = append(list, i.InTheWay)
		}
	}
	return list
}
