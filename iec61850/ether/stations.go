//go:build linux

package ether

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// OpenStations captures the frames from the given source addresses on a bridge port. Frames of both directions arrive
// in the sequence in which they passed the port, and Frame.Leaving gives the direction. With more than 512 addresses it
// captures all frames. Like OpenPort, it does not change the interface's mode.
func OpenStations(name string, src []Addr) (*Conn, error) {
	return openWith(name, stationsProgram(src), false)
}

// stationsProgram returns a filter that accepts frames from any of the addresses, or all frames if such a filter would
// be too long.
func stationsProgram(src []Addr) (p []unix.SockFilter) {
	if len(src) > maxAddresses {
		return []unix.SockFilter{{Code: ret, K: acceptAll}}
	}
	for _, a := range src {
		p = append(p,
			unix.SockFilter{Code: loadWord, K: 6},
			unix.SockFilter{Code: equal, K: binary.BigEndian.Uint32(a[:]), Jf: 3},
			unix.SockFilter{Code: loadHalf, K: 10},
			unix.SockFilter{Code: equal, K: uint32(binary.BigEndian.Uint16(a[4:])), Jf: 1},
			unix.SockFilter{Code: ret, K: acceptAll})
	}
	return append(p, unix.SockFilter{Code: ret, K: 0})
}
