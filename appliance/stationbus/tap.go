//go:build linux

package stationbus

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

// tapTimeout is how long WatchTap waits for a frame before it reports that none has arrived.
const tapTimeout = 100 * time.Millisecond

// tapPause is how long WatchTap ignores frames after it has received one, so that a flood costs no CPU time.
const tapPause = 10 * time.Millisecond

// WatchTap listens at a guest's own interface, where neither the bridge nor the station bus can lose a frame. It calls
// the callback sent when the guest sends GOOSE or Sampled Values frames, and the callback idle for each 100 ms in which
// the interface was up and the guest sent none. If it is starved of CPU, it calls idle less often. WatchTap returns
// when ctx ends or the interface disappears.
func WatchTap(ctx context.Context, tap string, sent func(), idle func(time.Duration)) error {
	conn, err := ether.Open(tap, goose.EtherType, sv.EtherType)
	if err != nil {
		return err
	}
	defer conn.Close()
	// The socket sees frames before the port's filter does. It keeps few frames, so that old frames hide no silence.
	if err := conn.SetBuffer(0); err != nil {
		return err
	}
	for ctx.Err() == nil {
		switch _, err := conn.Receive(time.Now().Add(tapTimeout)); {
		case err == nil:
			sent()
			time.Sleep(tapPause)
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return err
		default:
			link, err := net.InterfaceByName(tap)
			if err != nil {
				return err
			}
			if link.Flags&net.FlagUp != 0 {
				idle(tapTimeout)
			}
		}
	}
	return nil
}
