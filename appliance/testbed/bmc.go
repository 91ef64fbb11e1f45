package testbed

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"bumpless/watchdog/fence/fakebmc"
)

// BMC simulates a server's baseboard management controller. It serves IPMI in LAN A and switches the host's power. Its
// IP address is in the test bed's own network namespace, so it answers even while its host is off.
type BMC struct {
	cluster *Cluster
	host    string
	server  *fakebmc.BMC

	mu       sync.Mutex
	stuck    bool
	requests int
}

// Stick makes the BMC faulty: it acknowledges every power request, does nothing, and always reports "on".
func (b *BMC) Stick() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stuck = true
}

// PowerRequests returns how many requests to switch the power the BMC has received.
func (b *BMC) PowerRequests() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.requests
}

// PowerOn implements fakebmc.Chassis.
func (b *BMC) PowerOn() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.cluster.Bed.Host(b.host)
	if b.stuck || h.On() {
		return true
	}
	// The host's addresses answer until Bed.PowerCut has deleted its links. An earlier "off" would look like a fault
	// of the BMC.
	h.switching.Lock()
	defer h.switching.Unlock()
	return h.On()
}

// Identity returns the UUID of the BMC's host, and no serial number.
func (b *BMC) Identity() (uuid, serial string) { return b.cluster.systemUUID(b.host), "" }

// Switch turns the host's power on or off, and implements fakebmc.Chassis. It does not wait for the host to boot.
func (b *BMC) Switch(on bool) error {
	b.mu.Lock()
	b.requests++
	stuck := b.stuck
	b.mu.Unlock()
	switch {
	case stuck || on == b.cluster.Bed.Host(b.host).On():
		return nil
	case on:
		go func() { _ = b.cluster.PowerOn(b.host) }() // a failed boot makes the test fail later
		return nil
	}
	return b.cluster.Bed.PowerCut(b.host)
}

// BMCAddress returns the LAN A address of the BMC of the host with the given number.
func BMCAddress(host int) string { return Address(100+host, LANA) }

func (c *Cluster) bmcPassword() string { return filepath.Join(c.options.Dir, "bmc-password") }

// BMC returns the host's BMC, or nil if ClusterOptions.Fences is not set.
func (c *Cluster) BMC(host string) *BMC { return c.bmcs[host] }

func (c *Cluster) startBMCs() error {
	if err := os.WriteFile(c.bmcPassword(), []byte(fakebmc.Password), 0o600); err != nil {
		return fmt.Errorf("write the BMCs' password: %w", err)
	}
	// Give the bridge a fixed MAC address, so that the BMCs stay reachable while a host is off. By default a bridge
	// uses the lowest address of its ports, and a port disappears with its host.
	if err := IP("link set", LANA, "address 02:00:00:00:bc:01"); err != nil {
		return err
	}
	for i, host := range c.options.Hosts {
		if isWitness(host) {
			continue
		}
		if err := IP("addr add", BMCAddress(i+1)+"/24", "dev", LANA); err != nil {
			return err
		}
		b := &BMC{cluster: c, host: host}
		var err error
		if b.server, err = fakebmc.Listen(BMCAddress(i+1)+":623", b); err != nil {
			return err
		}
		c.bmcs[host] = b
	}
	return nil
}
