package bridge

import (
	"errors"
	"os"
	"testing"
	"time"

	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
)

func TestListenerFiltersByDirection(t *testing.T) {
	newBridge(t)
	guest := ether.Addr{0x52, 0x54, 0, 0, 1, 1}
	frame := ether.Frame{
		Dst:       ether.Addr{0x01, 0x0c, 0xcd, 0x01, 0, 1},
		Src:       guest,
		EtherType: goose.EtherType,
		Payload:   make([]byte, 46),
	}
	for _, c := range []struct {
		where, from string
		want        ether.Direction
	}{{"on this host", "br0", ether.Out}, {"on another host", "bus0", ether.In}} {
		station, err := ether.Open(c.from)
		if err != nil {
			t.Fatal(err)
		}
		defer station.Close()
		for _, to := range []ether.Direction{ether.In, ether.Out} {
			l, err := Listen("br0", []ether.Addr{guest}, to)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			if err := station.Send(frame); err != nil {
				t.Fatal(err)
			}
			_, err = l.Receive(time.Now().Add(100 * time.Millisecond))
			if got := err == nil; got != (to == c.want) || !got && !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("instance %s, direction %v: received = %v, %v; want %v", c.where, to, got, err, to == c.want)
			}
		}
	}
}
