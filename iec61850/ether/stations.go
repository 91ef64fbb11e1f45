package ether

import (
	"encoding/binary"
	"fmt"

	"golang.org/x/sys/unix"
)

// MaxStations is the most addresses for OpenStations, so that its filter stays below the kernel's 4096 instructions.
const MaxStations = 512

// OpenStations captures the frames from the given source addresses on a bridge port. Frames of both directions arrive
// in the sequence in which they passed the port, and Frame.Leaving gives the direction. Like OpenPort, it does not
// change the interface's mode.
func OpenStations(name string, src []Addr) (*Conn, error) {
	return openStations(name, src, unix.SOCK_NONBLOCK)
}

func openStations(name string, src []Addr, flags int) (*Conn, error) {
	if len(src) > MaxStations {
		return nil, fmt.Errorf("open interface %s: %d stations, at most %d", name, len(src), MaxStations)
	}
	return openSocket(name, stationsProgram(src), false, flags)
}

// stationsProgram returns a filter that accepts frames from any of the addresses.
func stationsProgram(src []Addr) (p []unix.SockFilter) {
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
