package rpc

import (
	"bumpless/appliance/config"
	"bumpless/appliance/host/lan"
	"bumpless/migrate/bandwidth"
	"bumpless/migrate/link"
)

// Pace limits the send rate of a connection to another host's control port, so that it leaves room on each LAN for the
// configured reserve and for other traffic. The caller must close the Pacer with the connection.
func Pace(c link.Conn, to config.Host, links config.Links) *bandwidth.Pacer {
	return bandwidth.NewPacer(lan.WithPort(to.Addresses(), to.APIPort), Limits(links), []link.Conn{c})
}

// Limits returns the bandwidth limits of the LANs, LAN A first.
func Limits(links config.Links) (list []bandwidth.LAN) {
	for _, l := range links.InOrder() {
		list = append(list, bandwidth.LAN{CapacityMbitPerS: l.CapacityMbitPerS, ReserveMbitPerS: l.ReserveMbitPerS})
	}
	return list
}
