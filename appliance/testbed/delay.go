package testbed

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Delay delays every frame between a host and a LAN by oneWay in each direction, until stop is called.
// Some kernels lack netem, so the frames pass through two taps and this process. They stay unsegmented, as TCP
// segmentation offload leaves them (up to 64 KiB), so 1 Gbit/s costs only about 2000 reads per second.
//
//	port -- bridge -- tap ==delayed by oneWay==> tap -- LAN
func (b *Bed) Delay(host, lan string, oneWay time.Duration) (stop func() error, err error) {
	return b.worsen(host, lan, oneWay, 0)
}

// Lossy drops the given percentage of frames between a host and a LAN in each direction, until stop is called.
func (b *Bed) Lossy(host, lan string, percent int) (stop func() error, err error) {
	return b.worsen(host, lan, 100*time.Microsecond, percent)
}

func (b *Bed) worsen(host, lan string, oneWay time.Duration, loss int) (stop func() error, err error) {
	return b.Through(host, lan, func(from, to *os.File) { delay(from, to, oneWay, loss) })
}

// Through routes every frame between a host and a LAN through this process, until stop is called.
// It runs carry once for each direction; carry must forward frames from one tap to the other until the taps are
// closed. Each frame is preceded by a 10-byte virtio_net_hdr.
func (b *Bed) Through(host, lan string, carry func(from, to *os.File)) (stop func() error, err error) {
	d := &detour{bridge: "d-" + Port(host, lan)}
	stop = func() error {
		err := b.Heal(host, lan)
		return errors.Join(err, d.close())
	}
	if err := d.open(host, lan); err != nil {
		return nil, errors.Join(fmt.Errorf("delay the link of %s: %w", host, err), stop())
	}
	d.running.Go(func() { carry(d.near, d.far) })
	d.running.Go(func() { carry(d.far, d.near) })
	return stop, nil
}

// detour is a network link that is routed through this process.
type detour struct {
	bridge    string
	near, far *os.File // taps: near is bridged to the host's port, far to the LAN
	running   sync.WaitGroup
}

func (d *detour) open(host, lan string) error {
	port := Port(host, lan)
	if err := IP("link add", d.bridge, "type bridge stp_state 0 mcast_snooping 0 forward_delay 0"); err != nil {
		return err
	}
	var err error
	if d.near, err = openLinkTap("n-"+port, d.bridge); err != nil {
		return err
	}
	if d.far, err = openLinkTap("f-"+port, lan); err != nil {
		return err
	}
	if err := IP("link set", d.bridge, "up"); err != nil {
		return err
	}
	return IP("link set", port, "master", d.bridge, "up")
}

func (d *detour) close() error {
	var errs []error
	for _, tap := range []*os.File{d.near, d.far} {
		if tap != nil {
			errs = append(errs, tap.Close()) // closing a tap also removes its interface
		}
	}
	d.running.Wait()
	return errors.Join(append(errs, IP("link del", d.bridge))...)
}

// openLinkTap creates a tap on the bridge that reads and writes unsegmented frames.
func openLinkTap(name, bridge string) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("make tap %s: /dev/net/tun: %w", name, err)
	}
	if err := configureLinkTap(fd, name); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("make tap %s: %w", name, err)
	}
	tap := os.NewFile(uintptr(fd), name) // not earlier: an unattached tap cannot be polled
	if err := IP("link set", name, "master", bridge, "up"); err != nil {
		tap.Close()
		return nil, err
	}
	return tap, nil
}

// Offloads that a frame's virtio_net_hdr describes (linux/if_tun.h).
const tunOffloads = unix.TUN_F_CSUM | unix.TUN_F_TSO4 | unix.TUN_F_TSO6

func configureLinkTap(fd int, name string) error {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return fmt.Errorf("TUNSETIFF: %w", err)
	}
	if err := unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, tunOffloads); err != nil {
		return fmt.Errorf("TUNSETOFFLOAD: %w", err)
	}
	return nil
}

// maxFrame is the size in bytes of a frame with the largest IP packet, including its virtio_net_hdr.
const maxFrame = 64<<10 + 64

// maxHeld is the capacity of the delay queue, in frames. It covers 100 ms at 1 Gbit/s even without
// segmentation offload.
const maxHeld = 10_000

// held is a frame that waits in the delay queue.
type held struct {
	due   time.Time
	frame []byte
}

// delay forwards frames between two taps after oneWay, and drops loss percent of them.
func delay(from, to *os.File, oneWay time.Duration, loss int) {
	queue := make(chan held, maxHeld)
	var sender sync.WaitGroup
	defer sender.Wait()
	sender.Go(func() {
		for h := range queue {
			time.Sleep(time.Until(h.due))
			_, _ = to.Write(h.frame) // a link may lose a frame
		}
	})
	defer close(queue)
	buffer := make([]byte, maxFrame)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return // closed
		}
		if rand.IntN(100) < loss {
			continue
		}
		select {
		case queue <- held{time.Now().Add(oneWay), append([]byte(nil), buffer[:n]...)}:
		default: // drop the frame if the queue is full, as a switch does
		}
	}
}
