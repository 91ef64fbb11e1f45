package rpc

import (
	"bumpless/appliance/config"
	"bumpless/appliance/host/lan"
	"bumpless/migrate/bandwidth"
	"bumpless/migrate/link"
)

// Pace limits what a connection to another host's control port sends: each LAN keeps its reserve
// and what its other traffic uses. The Pacer is to be closed with the connection.
func Pace(c link.Conn, to config.Host, links config.Links) *bandwidth.Pacer {
	return bandwidth.NewPacer(lan.WithPort(to.Addresses(), to.APIPort), Limits(links), nil, []link.Conn{c})
}

// Limits of the LANs, in the order of a host's addresses.
func Limits(links config.Links) (list []bandwidth.LAN) {
	for _, l := range links.InOrder() {
		list = append(list, bandwidth.LAN{CapacityMbitPerS: l.CapacityMbitPerS, ReserveMbitPerS: l.ReserveMbitPerS})
	}
	return list
}
