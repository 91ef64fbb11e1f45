// Package stationbus listens on the station bus to what the site's guests publish, and says which
// of them are proved able to trip (watchdog/deadline judges, this package hears).
//
//	expected.go  which streams, out of the site file and its SCL files
//	listen.go    the socket at the bridge's uplink, and how far it has been read
//	follow.go    frames of one stream, as watchdog/deadline wants them
//	gate.go      in front of every planned stop: partners able to trip, no burst under way
package stationbus
