package qemu

import (
	"fmt"
	"net"
	"path/filepath"

	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
	"bumpless/appliance/vm/qemu/nicfailover"
	"bumpless/migrate/qemu"
)

// consoleArguments are those of the serial line: a ring that keeps the last 64 KiB, since a
// guest that talks for years must not fill the host, and a socket to type at.
func consoleArguments(dir string) []string {
	return []string{"-chardev", "ringbuf,id=console,size=65536", "-chardev", socket("line", dir, lineSocket),
		"-chardev", "hub,id=serial,chardevs.0=console,chardevs.1=line", "-serial", "chardev:serial"}
}

// socket is a character device at which QEMU listens.
func socket(id, dir, name string) string {
	return "socket,id=" + id + ",path=" + filepath.Join(dir, name) + ",server=on,wait=off"
}

// deviceArguments are those of what a guest has only if its definition says so: each device
// makes the stop of a move 1 to 3 ms longer. They come after all others, so that a guest
// without them has its ports and disks where they were on the bus.
func deviceArguments(s vm.Spec, dir string, incoming bool) (a []string) {
	if s.Display {
		a = append(a, "-device", "VGA", "-vnc", "unix:"+filepath.Join(dir, screenSocket), "-device", "qemu-xhci,id=usb", "-device", "usb-tablet,bus=usb.0")
	}
	if s.Agent {
		a = append(a, "-device", "virtio-serial-pci,id=agents", "-chardev", socket("agent", dir, vm.AgentSocket),
			"-device", "virtserialport,bus=agents.0,chardev=agent,name=org.qemu.guest_agent.0")
	}
	a = append(a, hostDevices(s, incoming)...)
	if s.TPM {
		a = append(a, firmware.TPMArguments(filepath.Join(dir, tpmSocket))...)
	}
	if s.Watchdog != "" {
		a = append(a, "-device", "i6300esb", "-action", "watchdog="+s.Watchdog)
	}
	if s.Windows {
		a = append(a, "-rtc", "base=localtime,driftfix=slew")
	}
	return a
}

// hostDevices are the arguments of the devices of this host. QEMU unplugs a card that a port stands in for
// before a move, from a slot that a device can be unplugged from. The copy that a move brings has the empty
// slot: see package cards.
func hostDevices(s vm.Spec, incoming bool) (a []string) {
	for i, address := range s.Devices {
		port := standbyPort(s, address)
		if port < 0 {
			a = append(a, "-device", fmt.Sprintf("vfio-pci,id=host%d,host=%s", i, address))
			continue
		}
		a = append(a, "-device", fmt.Sprintf("pcie-root-port,id=%s%d,chassis=%d", qemu.Unplugged, i, i+1))
		if !incoming {
			a = append(a, "-device", fmt.Sprintf("vfio-pci,id=host%d,host=%s,bus=%s%d,failover_pair_id=standin%d", i, address, qemu.Unplugged, i, port))
		}
	}
	return a
}

// lateCards are those that a copy gets once a move has brought it: as hostDevices tells QEMU of them, for
// its command device_add.
func lateCards(s vm.Spec) (list []nicfailover.Card) {
	for i, address := range s.Devices {
		if port := standbyPort(s, address); port >= 0 {
			p := s.AllPorts()[port]
			list = append(list, nicfailover.Card{Address: address, MAC: p.MAC, VLAN: p.VLAN, Device: map[string]string{
				"driver": "vfio-pci", "id": fmt.Sprintf("host%d", i), "host": address,
				"bus": fmt.Sprintf("%s%d", qemu.Unplugged, i), "failover_pair_id": fmt.Sprintf("standin%d", port)}})
		}
	}
	return list
}

// Screen of a copy, by VNC. The error is fs.ErrNotExist for one that has none.
func (r *Runner) Screen(guest string, epoch uint64) (net.Conn, error) {
	conn, err := net.Dial("unix", filepath.Join(r.Dir(guest, epoch), screenSocket))
	if err != nil {
		return nil, fmt.Errorf("see the screen of guest %s: %w", guest, err)
	}
	return conn, nil
}

// HeartbeatPort is the name of the virtio-serial port to which a guest writes a line in each
// of its cycles: /dev/virtio-ports/org.bumpless.heartbeat where udev runs.
const HeartbeatPort = "org.bumpless.heartbeat"

// heartbeatArguments give the guest its port, on a bus of its own. It makes the stop of a
// move some 2 ms longer.
func heartbeatArguments(s vm.Spec, dir string) []string {
	if !s.Heartbeat {
		return nil
	}
	return []string{"-device", "virtio-serial-pci,id=heartbeats,max_ports=2",
		"-chardev", "socket,id=heartbeat,path=" + filepath.Join(dir, vm.HeartbeatSocket) + ",server=on,wait=off",
		"-device", "virtserialport,bus=heartbeats.0,chardev=heartbeat,name=" + HeartbeatPort}
}
