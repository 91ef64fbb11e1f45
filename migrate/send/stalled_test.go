package send

import (
	"errors"
	"os"
	"testing"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/link/pairtest"
)

func TestStalledWriteTimesOut(t *testing.T) {
	c, peer, raw := pairtest.Connect(t)
	defer raw.Close()
	defer peer.Cut()
	var err error
	s, begun := New([]link.Conn{c}, new(link.Meter), false), time.Now()
	for err == nil && time.Since(begun) < 20*time.Second {
		err = s.ControlWithin(link.Frame{Type: link.Pages, Body: make([]byte, 64<<10)}, 100*time.Millisecond)
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("ControlWithin() = %v after %v; want the deadline", err, time.Since(begun))
	}
}
