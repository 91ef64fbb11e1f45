package bridge

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

// Listener hears a guest where the station bus does: at the bridge's uplink. At the guest's own
// interface a guest is heard that the bridge keeps from the bus.
type Listener struct{ conn *ether.Conn }

// Listen to the guest with that address: to the copy on this host (ether.Out), or to one on another
// host (ether.In).
func Listen(bridge string, guest ether.Addr, to ether.Direction) (*Listener, error) {
	uplink, err := uplinkOf(bridge)
	if err == nil {
		var conn *ether.Conn
		if conn, err = ether.OpenPort(uplink, guest, to); err == nil {
			return &Listener{conn}, nil
		}
	}
	return nil, fmt.Errorf("listen behind bridge %s: %w", bridge, err)
}

// uplinkOf is a port that passes frames, or would. Of several the first: what a guest
// multicasts leaves by each of them.
func uplinkOf(bridge string) (string, error) {
	links, err := interfaces()
	if err != nil {
		return "", err
	}
	s, _ := stateOf(bridge, links)
	ports := s.Uplinks()
	if len(ports) == 0 {
		return "", errors.New("it has no port to the station bus")
	}
	return ports[max(0, slices.IndexFunc(ports, Port.passes))].Name, nil
}

// Uplink is the port by which the bridge reaches the station bus.
func Uplink(bridge string) (string, error) { return uplinkOf(bridge) }

// IsOfGuest tells whether guests send frames of that EtherType themselves.
func IsOfGuest(etherType uint16) bool { return slices.Contains(guestTypes, etherType) }

// guestTypes is what guests of a substation send: GOOSE, Sampled Values, IPv4, ARP, IPv6.
// QEMU announces a guest that has moved with another one, RARP.
var guestTypes = []uint16{goose.EtherType, sv.EtherType, 0x0800, 0x0806, 0x86dd}

// Receive returns when the guest's next frame passed the uplink, or an error past the
// deadline.
func (l *Listener) Receive(deadline time.Time) (time.Time, error) {
	for {
		f, err := l.conn.Receive(deadline)
		if err != nil || IsOfGuest(f.EtherType) {
			return f.Received, err
		}
	}
}

// Close ends a Receive that waits.
func (l *Listener) Close() error { return l.conn.Close() }
