package testbed

import (
	"bytes"
	"fmt"
	"net"
	"time"

	"bumpless/iec61850/ether"
	"bumpless/watchdog/fence"
)

// PortMAC returns the MAC address of host number n in the given LAN.
func PortMAC(n int, lan string) net.HardwareAddr {
	return net.HardwareAddr{0x52, 0x54, 0x77, map[string]byte{LANA: 1, LANB: 2, Management: 4}[lan], 0, byte(n)}
}

// listenToWake simulates Wake-on-LAN. A magic packet in LAN A powers on the host that it addresses.
func (c *Cluster) listenToWake() error {
	port, err := ether.Open(LANA, fence.MagicEtherType)
	if err != nil {
		return fmt.Errorf("listen for magic packets: %w", err)
	}
	c.wake = port
	go func() {
		for {
			f, err := port.Receive(time.Time{})
			if err != nil {
				return // closed
			}
			for i, host := range c.options.Hosts {
				if bytes.Contains(f.Payload, fence.MagicPacket(PortMAC(i+1, LANA))) && !c.Bed.Host(host).On() {
					_ = c.PowerOn(host) // a failed boot makes the test fail later
				}
			}
		}
	}()
	return nil
}
