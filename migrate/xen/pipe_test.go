package xen

import (
	"os"
	"testing"
	"time"
)

// If the migrator disconnects before its first command, the helper process that keeps xl's pipes open must
// exit. Otherwise xl would wait forever for the receiver's greeting, and cancelling the move would hang.
func TestPipeKeeperExitsOnEarlyHangup(t *testing.T) {
	out, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	must(t, err)
	defer out.Close()
	h := &pipeKeeper{out: out, events: make(chan notice)}
	ended := make(chan struct{})
	go func() {
		h.run()
		close(ended)
	}()
	h.events <- notice{hungUp, &client{}}
	select {
	case <-ended:
	case <-time.After(5 * time.Second):
		t.Error("xl's pipes are still held")
	}
}
