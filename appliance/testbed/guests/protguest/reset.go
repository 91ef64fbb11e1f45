package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/testbed/protection"
	"bumpless/iec61850/ether"
)

// serveControl executes control frames, which request a reset or a change of the publishing mode.
func (n *network) serveControl(conn *ether.Conn) {
	defer conn.Close()
	for {
		f, err := conn.Receive(time.Time{})
		if err != nil {
			fmt.Println("protguest:", err)
			return
		}
		if f.Dst != conn.Address() && f.Dst[0]&1 == 0 {
			continue // a bridge has flooded a frame for another guest
		}
		word, _, _ := bytes.Cut(f.Payload, []byte{0}) // the rest is padding
		if mode := protection.Mode(word); slices.Contains(protection.Modes, mode) {
			n.state.setMode(mode)
			continue
		}
		reset := protection.Reset(word)
		fmt.Println("protguest: reset requested:", reset)
		switch reset {
		case protection.Reboot:
			err = unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART)
		case protection.Panic:
			err = os.WriteFile("/proc/sysrq-trigger", []byte("c"), 0)
		case protection.WatchdogEnds:
			err = startWatchdog()
		case protection.DriverReload:
			if err = n.reload(); err == nil {
				return // reload has started a new listener
			}
		}
		if err != nil {
			fmt.Printf("protguest: FAILED: %s: %v\n", reset, err)
		}
	}
}

// reload unbinds and rebinds the network device's driver, then restarts everything that uses the device.
func (n *network) reload() error {
	device, err := filepath.EvalSymlinks("/sys/class/net/eth0/device")
	if err != nil {
		return err
	}
	_ = n.publisher.Process.Kill() // the publisher may already have exited
	_ = n.publisher.Wait()
	for _, step := range []string{"unbind", "bind"} {
		err := os.WriteFile("/sys/bus/virtio/drivers/virtio_net/"+step, []byte(filepath.Base(device)), 0)
		if err != nil {
			return err
		}
	}
	return n.start()
}
