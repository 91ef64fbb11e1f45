package main

import (
	"os"
	"os/exec"

	"bumpless/appliance/testbed/protection"
	"bumpless/iec61850/ether"
)

// network holds the parts of the guest that use its network device.
type network struct {
	settings  protection.Settings
	state     *counters
	shared    *os.File // shared memory that holds state
	publisher *exec.Cmd
}

// start brings eth0 up and starts the control listener, the protection and the publisher.
func (n *network) start() error {
	if err := ether.Up("eth0"); err != nil {
		return err
	}
	control, err := ether.Open("eth0", protection.ResetEtherType)
	if err != nil {
		return err
	}
	go n.serveControl(control)
	if err := startProtection(n.settings, n.state); err != nil {
		return err
	}
	n.publisher, err = startPublisher(n.shared)
	return err
}
