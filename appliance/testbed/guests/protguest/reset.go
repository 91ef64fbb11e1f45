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

// obey waits for an order to reset, or to publish in another way, and carries it out.
func (n *network) obey(conn *ether.Conn) {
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
		order := protection.Reset(word)
		fmt.Println("protguest: ordered:", order)
		switch order {
		case protection.Reboot:
			err = unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART)
		case protection.WatchdogEnds:
			err = startWatchdog()
		case protection.DriverReload:
			if err = n.reload(); err == nil {
				return // its next listener has begun
			}
		}
		if err != nil {
			fmt.Printf("protguest: FAILED: %s: %v\n", order, err)
		}
	}
}

// reload takes the network device from its driver and gives it back, and starts anew what
// uses it.
func (n *network) reload() error {
	device, err := filepath.EvalSymlinks("/sys/class/net/eth0/device")
	if err != nil {
		return err
	}
	_ = n.publisher.Process.Kill() // it may have ended
	_ = n.publisher.Wait()
	for _, step := range []string{"unbind", "bind"} {
		if err := os.WriteFile("/sys/bus/virtio/drivers/virtio_net/"+step, []byte(filepath.Base(device)), 0); err != nil {
			return err
		}
	}
	return n.start()
}
