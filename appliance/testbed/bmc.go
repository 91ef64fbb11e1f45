package testbed

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"bumpless/watchdog/fence/fakebmc"
)

// BMC of a server: it answers IPMI in LAN A, also when its host is off, and switches the
// host's power. Its address is the fabric's.
type BMC struct {
	cluster *Cluster
	host    string
	server  *fakebmc.BMC

	mu     sync.Mutex
	stuck  bool
	orders int
}

// Stick makes the BMC one that says OK to every order and does nothing, and that always
// says "on".
func (b *BMC) Stick() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stuck = true
}

// Orders counts how often the host was to be switched.
func (b *BMC) Orders() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.orders
}

// PowerOn implements fakebmc.Chassis.
func (b *BMC) PowerOn() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stuck || b.cluster.Bed.Host(b.host).On()
}

// Switch implements fakebmc.Chassis. A server boots after the BMC has answered.
func (b *BMC) Switch(on bool) error {
	b.mu.Lock()
	b.orders++
	stuck := b.stuck
	b.mu.Unlock()
	switch {
	case stuck || on == b.cluster.Bed.Host(b.host).On():
		return nil
	case on:
		go func() { _ = b.cluster.PowerOn(b.host) }() // what fails shows in the test
		return nil
	}
	return b.cluster.Bed.PowerCut(b.host)
}

// BMCAddress is the fabric's, in LAN A.
func BMCAddress(host int) string { return Address(100+host, LANA) }

func (c *Cluster) bmcPassword() string { return filepath.Join(c.options.Dir, "bmc-password") }

// BMC of a host; nil for a site without fences.
func (c *Cluster) BMC(host string) *BMC { return c.bmcs[host] }

func (c *Cluster) startBMCs() error {
	if err := os.WriteFile(c.bmcPassword(), []byte(fakebmc.Password), 0o600); err != nil {
		return fmt.Errorf("write the BMCs' password: %w", err)
	}
	// A bridge has the lowest address of its ports, which go with their hosts, unless it
	// was given one. The BMCs must be found when a host is off.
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
