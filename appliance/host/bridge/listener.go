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

// Listener receives a guest's frames at the bridge's uplink, and so sees what the station bus sees. Listening at the
// guest's tap would also count frames that the bridge drops.
type Listener struct{ conn *ether.Conn }

// Listen returns a Listener for frames from the guest's addresses. The direction selects the instance on this host
// (ether.Out) or an instance on another host (ether.In).
func Listen(bridge string, guest []ether.Addr, to ether.Direction) (*Listener, error) {
	uplink, err := uplinkOf(bridge)
	if err == nil {
		var conn *ether.Conn
		if conn, err = ether.OpenPort(uplink, guest, to); err == nil {
			return &Listener{conn}, nil
		}
	}
	return nil, fmt.Errorf("listen at the uplink of bridge %s: %w", bridge, err)
}

// uplinkOf returns the bridge's first forwarding uplink, or its first uplink if none forwards. One is enough, because
// a guest's multicast frames leave through every uplink.
func uplinkOf(bridge string) (string, error) {
	links, err := cachedInterfaces.Get()
	if err != nil {
		return "", err
	}
	s, _ := stateOf(bridge, links)
	ports := s.Uplinks()
	if len(ports) == 0 {
		return "", errors.New("the bridge has no port to the station bus")
	}
	return ports[max(0, slices.IndexFunc(ports, Port.passes))].Name, nil
}

// Uplink returns the name of the port that connects the bridge to the station bus.
func Uplink(bridge string) (string, error) { return uplinkOf(bridge) }

// ForwardingUplink is like Uplink, but returns an error unless the port has a carrier and forwards frames.
func ForwardingUplink(bridge string) (string, error) {
	links, err := cachedInterfaces.Get()
	if err != nil {
		return "", err
	}
	s, _ := stateOf(bridge, links)
	for _, p := range s.Uplinks() {
		if p.passes() {
			return p.Name, nil
		}
	}
	return "", fmt.Errorf("bridge %s has no port that forwards frames to it", bridge)
}

// IsOfGuest reports whether frames of this EtherType come from a guest itself, rather than from QEMU.
func IsOfGuest(etherType uint16) bool { return slices.Contains(guestTypes, etherType) }

// guestTypes lists the EtherTypes that substation guests send: GOOSE, Sampled Values, IPv4, ARP and IPv6. It omits
// RARP, which QEMU sends to announce a guest after a move.
var guestTypes = []uint16{goose.EtherType, sv.EtherType, 0x0800, 0x0806, 0x86dd}

// Receive waits for the guest's next frame and returns the time at which it passed the uplink. It returns an error
// after the deadline.
func (l *Listener) Receive(deadline time.Time) (time.Time, error) {
	for {
		f, err := l.conn.Receive(deadline)
		if err != nil || IsOfGuest(f.EtherType) {
			return f.Received, err
		}
	}
}

// Close closes the Listener and unblocks any pending Receive.
func (l *Listener) Close() error { return l.conn.Close() }
