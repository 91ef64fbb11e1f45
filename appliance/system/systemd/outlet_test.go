package systemd

import (
	"bufio"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"
)

// outlet is a fake watchdog that listens on a socket. It measures the longest gap between two pets (keep-alive
// messages).
type outlet struct {
	mu      sync.Mutex
	last    time.Time
	longest time.Duration
}

func plugIn(t *testing.T, path string) *outlet {
	t.Helper()
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	o := &outlet{}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go o.serve(c)
		}
	}()
	return o
}

func (o *outlet) serve(c net.Conn) {
	defer c.Close()
	for lines := bufio.NewScanner(c); lines.Scan(); {
		o.mu.Lock()
		if !o.last.IsZero() {
			o.longest = max(o.longest, time.Since(o.last))
		}
		o.last = time.Now()
		o.mu.Unlock()
		fmt.Fprintln(c, "ok")
	}
}

// gap returns the longest time between two pets since the previous call.
func (o *outlet) gap() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	longest := max(o.longest, time.Since(o.last))
	o.longest = 0
	return longest
}
