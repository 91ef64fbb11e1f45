package config

import (
	"net"
	"slices"

	"bumpless/iec61850/ether"
)

// Addresses returns every address that the definition lets the guest send from: the addresses of its ports, and then
// the addresses in source_macs. Each port may use all of them, because PRP, HSR and bonds send from one address through
// two ports.
func (g Guest) Addresses() (list []ether.Addr) {
	var texts []string
	for _, p := range g.AllPorts() {
		texts = append(texts, p.MAC)
	}
	for _, text := range append(texts, g.SourceMACs...) {
		a, err := net.ParseMAC(text) // fails for AnySourceMAC
		if err == nil && len(a) == len(ether.Addr{}) && !slices.Contains(list, ether.Addr(a)) {
			list = append(list, ether.Addr(a))
		}
	}
	return list
}

// OnStationBus reports whether the guest has a port on the station bus.
func (g Guest) OnStationBus() bool {
	return slices.ContainsFunc(g.AllPorts(), func(p Port) bool { return p.Network == StationNetwork })
}

// BusAddresses returns the addresses by which hosts recognise the frames of g on the station bus. g may be the older
// definition of a running instance, to which the newest source_macs apply as well. An address that another guest lists
// too is left out, because it does not show which guest runs.
func (s Site) BusAddresses(g Guest) []ether.Addr {
	if !g.OnStationBus() {
		return nil
	}
	shared := map[ether.Addr]bool{}
	for _, other := range s.Guests {
		if other.Name == g.Name {
			g.SourceMACs = slices.Concat(g.SourceMACs, other.SourceMACs)
			continue
		}
		for _, a := range (Guest{SourceMACs: other.SourceMACs}).Addresses() {
			shared[a] = true
		}
	}
	return slices.DeleteFunc(g.Addresses(), func(a ether.Addr) bool { return shared[a] })
}
