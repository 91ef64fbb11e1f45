package testbed

import (
	"bytes"
	"fmt"
	"net"
	"time"

	"bumpless/iec61850/ether"
	"bumpless/watchdog/fence"
)

// PortMAC is the address of host number n's port in a LAN.
func PortMAC(n int, lan string) net.HardwareAddr {
	return net.HardwareAddr{0x52, 0x54, 0x77, map[string]byte{LANA: 1, LANB: 2}[lan], 0, byte(n)}
}

// listenToWake has the hosts' ports in LAN A listen while their hosts are off, as a port does whose
// server has mains: a magic packet switches the host on.
func (c *Cluster) listenToWake() error {
	port, err := ether.Open(LANA, fence.MagicEtherType)
	if err != nil {
		return fmt.Errorf("listen to magic packets: %w", err)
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
					_ = c.PowerOn(host) // what fails shows in the test
				}
			}
		}
	}()
	return nil
}
