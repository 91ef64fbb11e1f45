package drill

import (
	"fmt"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
)

// freshS: a server that the leader has not heard of for longer is missing.
const freshS = 3.0

// notWhole says what keeps the site from bearing one more failure.
func notWhole(s api.Status) (missing []string) {
	say := func(format string, args ...any) { missing = append(missing, fmt.Sprintf(format, args...)) }
	if s.Leader == "" {
		say("no leader is known")
	}
	for _, h := range s.Hosts {
		switch {
		case h.Service == "removed", h.Service == "asleep":
		case h.Service != "in-service":
			say("host %s is out of service (%s)", h.Name, h.Service)
		case !h.Votes:
			say("host %s has no vote", h.Name)
		case h.Role == "server" && (h.LastContactS == nil || *h.LastContactS > freshS):
			say("host %s is silent", h.Name)
		}
	}
	// A witness is missed by its silence alone, and a LAN that is dead already would leave a host
	// with none when a drill takes the other one down.
	for _, to := range s.Paths {
		if !slices.ContainsFunc(s.Hosts, func(h api.HostStatus) bool {
			return h.Name == to.Host && h.Service != "removed" && h.Service != "asleep"
		}) {
			continue
		}
		heard := false
		for _, p := range to.Paths {
			if p.LastContactS == nil {
				continue // the answering host may not be in that LAN
			}
			if heard = true; *p.LastContactS > freshS {
				say("no answer from host %s at %s", to.Host, p.Address)
			}
		}
		if !heard {
			say("no answer from host %s", to.Host)
		}
	}
	for _, g := range s.Guests {
		switch {
		case !g.WantRunning:
		case g.Paused:
			say("guest %s is paused", g.Name)
		case g.Move != "":
			say("guest %s is being moved", g.Name)
		case g.Owner == "" || !slices.Equal(g.MayRun, []string{g.Owner}):
			say("guest %s does not run in one known place", g.Name)
		}
	}
	return missing
}

// LANMayFail tells whether a host still reaches most hosts of the site without one of its LANs
// (0: LAN A), by its paths to each of the others. The host itself asks, right before a drill
// takes that LAN down: another drill may have begun elsewhere.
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

// oneLAN tells whether the host is reached by a single LAN, or reaches all others by one.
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

// runs is the guest, which must run.
func runs(s api.Status, name string) (api.Guest, error) {
	g, known := guest(s, name)
	if !known {
		return g, refuse("not-found", "no guest %.80q: see `bumpless guests`", name)
	}
	if g.Owner == "" {
		return g, refuse("not-running", "guest %s does not run", name)
	}
	return g, nil
}

// on are the guests that a server runs.
func on(s api.Status, host string) (list []api.Guest, err error) {
	if !slices.ContainsFunc(s.Hosts, func(h api.HostStatus) bool { return h.Name == host && h.Role == "server" }) {
		return nil, refuse("not-found", "no server %.80q: see `bumpless status`", host)
	}
	for _, g := range s.Guests {
		if g.Owner == host && g.WantRunning {
			list = append(list, g)
		}
	}
	return list, nil
}

func places(s api.Status) (list []audit.Place) {
	for _, g := range s.Guests {
		if g.WantRunning {
			list = append(list, audit.Place{Guest: g.Name, Host: g.Owner})
		}
	}
	return list
}
