package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// heartbeatPort is the virtio-serial port that the host reads, see guests[].heartbeat_ms.
const heartbeatPort = "org.bumpless.heartbeat"

// startHeartbeat writes a line to the heartbeat port in each cycle, if the machine has that port.
func startHeartbeat(cycle time.Duration, c *counters) error {
	port, err := openPort(heartbeatPort)
	if port != nil {
		go beat(port, cycle, c)
	}
	return err
}

// openPort opens the virtio-serial port with the given name. It returns nil if there is no such port.
func openPort(wanted string) (*os.File, error) {
	names, err := filepath.Glob("/sys/class/virtio-ports/*/name")
	if err != nil {
		return nil, err
	}
	for _, path := range names {
		if name, err := os.ReadFile(path); err == nil && strings.TrimSpace(string(name)) == wanted {
			return os.OpenFile("/dev/"+filepath.Base(filepath.Dir(path)), os.O_RDWR, 0)
		}
	}
	return nil, nil
}

// beat writes the heartbeats. A write blocks while the host is not reading.
func beat(port *os.File, cycle time.Duration, c *counters) {
	for range time.Tick(cycle) {
		c.currentMode() // blocks if the guest hangs
		if _, err := port.WriteString("\n"); err != nil {
			fmt.Println("protguest: heartbeat:", err)
			return
		}
	}
}
