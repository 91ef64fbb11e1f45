package bridge

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"bumpless/iec61850/ether"
)

// receivesInterval is the interval at which Receives checks its context and the uplink.
const receivesInterval = 200 * time.Millisecond

// Receives reports whether a guest's frame from one of the addresses enters the bridge from the station bus before ctx
// ends. It returns an error if the bridge's uplink does not forward frames for all of that time.
func Receives(ctx context.Context, bridge string, from []ether.Addr) (bool, error) {
	uplink, err := forwardingUplink(bridge)
	if err != nil {
		return false, err
	}
	conn, err := ether.OpenStations(uplink, from)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	for ctx.Err() == nil {
		for until := time.Now().Add(receivesInterval); time.Now().Before(until); {
			f, err := conn.Receive(until)
			if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
				return false, err
			}
			if err == nil && !f.Leaving && IsOfGuest(f.EtherType) {
				return true, nil
			}
		}
		if now, err := forwardingUplink(bridge); err != nil || now != uplink {
			return false, fmt.Errorf("port %s of bridge %s has lost the station bus", uplink, bridge)
		}
	}
	return false, nil
}

// forwardingUplink returns the first uplink of the bridge that forwards frames.
func forwardingUplink(bridge string) (string, error) {
	links, err := interfaces()
	if err != nil {
		return "", err
	}
	s, _ := stateOf(bridge, links)
	for _, p := range s.Uplinks() {
		if p.passes() {
			return p.Name, nil
		}
	}
	return "", fmt.Errorf("bridge %s has no working port to the station bus", bridge)
}
