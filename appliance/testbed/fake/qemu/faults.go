package main

import (
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"
	"time"

	"bumpless/appliance/testbed/protection"
)

// obeySignals makes the fake guest hang, panic or miss its watchdog when a test sends the matching signal (see
// protection.FakeHang). Like QEMU, it reports a panic or a watchdog expiry only if the command line args define the
// device for that.
func (m *monitor) obeySignals(args []string) {
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, protection.FakeHang, protection.FakePanic, protection.FakeWatchdog)
	go func() {
		for s := range signals {
			m.hung.Store(true)
			switch {
			case s == protection.FakePanic && slices.Contains(args, "pvpanic") && slices.Contains(args, "panic=pause"):
				m.panicked.Store(true)
				m.running.Store(false)
				m.emit("GUEST_PANICKED")
			case s == protection.FakeWatchdog && slices.Contains(args, "watchdog=reset"):
				m.emit("WATCHDOG")
				m.emit("RESET")
				m.hung.Store(false)
			}
		}
	}()
}

// emit sends an event to every client of the monitor.
func (m *monitor) emit(event string) {
	m.clients.Range(func(c, _ any) bool {
		fmt.Fprintf(c.(net.Conn), `{"event": %q, "data": {}}`+"\n", event)
		return true
	})
}

// works reports whether the guest's application runs.
func (m *monitor) works() bool { return m.running.Load() && !m.hung.Load() }

// beat writes the guest's heartbeat to c until c is closed.
func (m *monitor) beat(c net.Conn) {
	defer c.Close()
	for range time.Tick(20 * time.Millisecond) {
		if !m.works() {
			continue
		}
		if _, err := fmt.Fprintln(c); err != nil {
			return
		}
	}
}
