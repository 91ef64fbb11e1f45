package main

import (
	"os"
	"os/exec"

	"bumpless/appliance/testbed/protection"
	"bumpless/iec61850/ether"
)

// network is what uses the guest's network device.
type network struct {
	settings  protection.Settings
	state     *counters
	shared    *os.File // of state
	publisher *exec.Cmd
}

// start all of it, on a device that has just come.
func (n *network) start() error {
	if err := ether.Up("eth0"); err != nil {
		return err
	}
	orders, err := ether.Open("eth0", protection.ResetEtherType)
	if err != nil {
		return err
	}
	go n.obey(orders)
	if err := startSubscriber(n.settings, n.state); err != nil {
		return err
	}
	n.publisher, err = startPublisher(n.shared)
	return err
}
