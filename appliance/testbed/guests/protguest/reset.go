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
		word, _, _ := bytes.Cut(f.Payload, []byte{0}) // the rest is padding
		if i := slices.Index(protection.Modes, protection.Mode(word)); i >= 0 {
			n.state.mode.Store(uint32(i))
			continue
		}
		reset := protection.Reset(word)
		fmt.Println("protguest: reset requested:", reset)
		switch reset {
		case protection.Reboot:
			err = unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART)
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
