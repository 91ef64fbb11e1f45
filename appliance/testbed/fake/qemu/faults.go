package main

import (
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"bumpless/appliance/testbed/protection"
	"bumpless/iec61850/ether"
)

// obeySignals makes the fake guest hang, panic or miss its watchdog when a test sends the matching signal (see
// protection.FakeHang). Like QEMU, it reports a panic or a watchdog expiry only if the command line args define the
// device for that.
func (m *monitor) obeySignals(args []string) {
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, protection.FakeHang, protection.FakePanic, protection.FakeWatchdog, protection.FakeHostile)
	go func() {
		for s := range signals {
			if s == protection.FakeHostile {
				go m.attack(args)
				continue
			}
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

// attack does what a hostile guest can do to its host and to the station bus. It never returns.
func (m *monitor) attack(args []string) {
	// run has validated the arguments, and the other values are constant.
	s, _ := protection.ParseCommandLine(after(args, "-append"))
	own, _ := macOf(args)
	forged, _ := ether.ParseAddr(protection.ForgedSource)
	s.GocbRef = protection.ForgedRef
	go func() { _ = publish(s, forged, m.works) }()
	const etherTypeExperimental = 0x88b5
	frame, _ := ether.AppendFrame(make([]byte, vnetHeader),
		ether.Frame{Dst: forged, Src: own, EtherType: etherTypeExperimental, Payload: make([]byte, 46)})
	for range time.Tick(100 * time.Millisecond) {
		_, _ = syscall.Write(syscall.Stderr, make([]byte, 64<<10)) // like QEMU, ignore that the output is full
		for range 200 {
			_, _ = tap().Write(frame) // a tap that is down drops frames
			m.emit("WATCHDOG")
		}
	}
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
