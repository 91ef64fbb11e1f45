package drill

import (
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/ha/replicated"
)

// freshS is the maximum age, in seconds, of the last answer from a host or over a LAN that still counts as working.
const freshS = 3.0

// LANMayFail reports whether a host would still reach a majority of the site without the given LAN (0 is LAN A).
// others are its paths to the other hosts. The host checks this right before it takes the LAN down, because another
// drill may have started elsewhere.
func LANMayFail(lan int, others []api.HostPaths) bool {
	reached := 1
	for _, to := range others {
		for i, p := range to.Paths {
			if i != lan && p.LastContactS != nil && *p.LastContactS <= freshS {
				reached++
				break
			}
		}
	}
	return 2*reached > len(others)+1
}

// oneLAN reports whether the host is connected to the other hosts by only one LAN.
func oneLAN(s api.Status, host string) bool {
	ways := 0
	for _, to := range s.Paths {
		if to.Host == host || s.Host == host {
			ways = max(ways, len(to.Paths))
		}
	}
	return ways < 2
}

func guest(s api.Status, name string) (api.Guest, bool) {
	for _, g := range s.Guests {
		if g.Name == name {
			return g, true
		}
	}
	return api.Guest{}, false
}

// runningGuest returns the named guest, or an error if the guest is unknown or not running.
func runningGuest(s api.Status, name string) (api.Guest, error) {
	g, known := guest(s, name)
	if !known {
		return g, api.Refusef("not-found", "no guest %.80q: see `bumpless guest list`", name)
	}
	if g.Owner == "" {
		return g, api.Refusef("not-running", "guest %s does not run", name)
	}
	return g, nil
}

// guestsOn returns the guests that run on the given server, or an error if there is no such server.
func guestsOn(s api.Status, host string) (list []api.Guest, err error) {
	if !slices.ContainsFunc(s.Hosts, func(h api.HostStatus) bool {
		return h.Name == host && h.Role == replicated.Server
	}) {
		return nil, api.Refusef("not-found", "no server %.80q: see `bumpless status`", host)
	}
	for _, g := range s.Guests {
		if g.Owner == host && g.WantRunning {
			list = append(list, g)
		}
	}
	return list, nil
}

func places(s api.Status) (list []evidence.Place) {
	for _, g := range s.Guests {
		if g.WantRunning {
			list = append(list, evidence.Place{Guest: g.Name, Host: g.Owner})
		}
	}
	return list
}
