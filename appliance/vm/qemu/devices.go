package qemu

import (
	"fmt"
	"net"
	"path/filepath"

	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
)

// consoleArguments returns the QEMU arguments for the serial console. Output goes to a 64 KiB ring buffer, so that
// years of output cannot fill the host. A socket accepts input.
func consoleArguments(dir string) []string {
	return []string{"-chardev", "ringbuf,id=console,size=65536", "-chardev", socket("line", dir, lineSocket),
		"-chardev", "hub,id=serial,chardevs.0=console,chardevs.1=line", "-serial", "chardev:serial"}
}

// socket returns the -chardev argument for a unix socket on which QEMU listens.
func socket(id, dir, name string) string {
	return "socket,id=" + id + ",path=" + filepath.Join(dir, name) + ",server=on,wait=off"
}

// deviceArguments returns the QEMU arguments for optional devices. They are optional because each adds 1 to 3 ms to
// the blackout of a move. They come after the ports and disks, so that they do not change those PCI addresses.
func deviceArguments(s vm.Spec, dir string) (a []string) {
	if s.Display {
		a = append(a, "-device", "VGA", "-vnc", "unix:"+filepath.Join(dir, screenSocket), "-device", "qemu-xhci,id=usb",
			"-device", "usb-tablet,bus=usb.0")
	}
	if s.Agent {
		a = append(a, "-device", "virtio-serial-pci,id=agents", "-chardev", socket("agent", dir, vm.AgentSocket),
			"-device", "virtserialport,bus=agents.0,chardev=agent,name=org.qemu.guest_agent.0")
	}
	for i, address := range s.Devices {
		a = append(a, "-device", fmt.Sprintf("vfio-pci,id=host%d,host=%s%s", i, address,
			addressOption(s.DeviceAddresses[address])))
	}
	if s.TPM {
		a = append(a, firmware.TPMArguments(filepath.Join(dir, tpmSocket))...)
	}
	if s.Watchdog != "" {
		a = append(a, "-device", "i6300esb", "-action", "watchdog="+s.Watchdog)
	}
	return a
}

// Screen returns a VNC connection to an instance's display. The error wraps fs.ErrNotExist if it has no display.
func (r *Runner) Screen(guest string, epoch uint64) (net.Conn, error) {
	conn, err := net.Dial("unix", filepath.Join(r.Dir(guest, epoch), screenSocket))
	if err != nil {
		return nil, fmt.Errorf("connect to the screen of guest %s: %w", guest, err)
	}
	return conn, nil
}

// HeartbeatPort is the name of the virtio-serial port to which a guest writes a line in each
// of its cycles: /dev/virtio-ports/org.bumpless.heartbeat where udev runs.
const HeartbeatPort = "org.bumpless.heartbeat"

// heartbeatArguments returns the QEMU arguments for the guest's HeartbeatPort, on a separate virtio-serial bus. The
// device adds about 2 ms to the blackout of a move.
func heartbeatArguments(s vm.Spec, dir string) []string {
	if s.HeartbeatMs == 0 {
		return nil
	}
	return []string{"-device", "virtio-serial-pci,id=heartbeats,max_ports=2",
		"-chardev", "socket,id=heartbeat,path=" + filepath.Join(dir, vm.HeartbeatSocket) + ",server=on,wait=off",
		"-device", "virtserialport,bus=heartbeats.0,chardev=heartbeat,name=" + HeartbeatPort}
}
