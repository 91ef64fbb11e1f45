package testbed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// Options configures a test bed.
type Options struct {
	Hosts []string // host names; the first host gets number 1
	Dir   string   // directory for the hosts' disks and logs
	// LinkBitsPerS limits the traffic from each LAN to each host, in bits per second. 0 means no limit.
	LinkBitsPerS int64
}

// Bed is a small simulated substation. See the package comment for its layout.
type Bed struct {
	options Options
	hosts   map[string]*Host
	strip   *strip
}

// Names of the two LANs and the station bus. Each is a bridge in the fabric, the network namespace that connects the
// simulated hosts. LANA and LANB are also interface names on the hosts. A host's interface to the station bus is bus0,
// which belongs to the host's bridge BusBridge.
const (
	LANA      = "lana"
	LANB      = "lanb"
	Bus       = "bus"
	BusBridge = "br-bus"
)

// Management is the name of the management network's bridge in the fabric, and of its interface on each host. The
// fabric has the address StationAddress there, so a test can act as a control centre.
const (
	Management     = "mgmt"
	StationAddress = "10.77.4.254"
)

const setupTimeout = 60 * time.Second

// New builds a test bed and boots all its hosts. Call Enter first.
func New(o Options) (*Bed, error) {
	b := &Bed{options: o, hosts: map[string]*Host{}}
	for _, bridge := range []string{Bus, LANA, LANB, Management} {
		if err := IP("link add", bridge, "type bridge stp_state 0 mcast_snooping 0 forward_delay 0"); err != nil {
			return nil, err
		}
		if err := IP("link set", bridge, "up"); err != nil {
			return nil, err
		}
	}
	// A bridge without its own MAC address borrows a port's address, and changes it when that port's host is cut off.
	err := errors.Join(IP("link set", Management, "address", PortMAC(254, Management).String()),
		IP("addr add", StationAddress+"/24", "dev", Management))
	if err != nil {
		return nil, err
	}
	if b.strip, err = newStrip(b); err != nil {
		return nil, err
	}
	for i, name := range o.Hosts {
		h := &Host{Name: name, Number: i + 1, Dir: filepath.Join(o.Dir, name), bed: b}
		if err := os.MkdirAll(h.Dir, 0o700); err != nil {
			return nil, fmt.Errorf("create the disk directory of %s: %w", name, err)
		}
		b.hosts[name] = h
		if err := b.Boot(name); err != nil {
			b.Close()
			return nil, err
		}
	}
	return b, nil
}

// Host returns the host with the given name, or nil if there is none.
func (b *Bed) Host(name string) *Host { return b.hosts[name] }

// Boot powers a host on and connects it to the networks. If that fails, it powers the host off again.
func (b *Bed) Boot(name string) error {
	h := b.hosts[name]
	h.switching.Lock()
	defer h.switching.Unlock()
	if h.On() {
		return fmt.Errorf("power on %s: the host is already on", name)
	}
	if err := b.boot(h); err != nil {
		return errors.Join(err, b.cut(h))
	}
	return nil
}

func (b *Bed) boot(h *Host) error {
	if err := h.PowerOn(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	// Once the host's init process answers, it has mounted its file systems.
	if _, err := h.Exec(ctx, "true"); err != nil {
		return err
	}
	return b.plugIn(ctx, h)
}

func (b *Bed) plugIn(ctx context.Context, h *Host) error {
	for _, lan := range []string{Bus, LANA, LANB, Management} {
		port, inside := Port(h.Name, lan), lan
		if lan == Bus {
			inside = "bus0"
		}
		if err := IP("link add", port, "type veth peer name", inside, "netns", fmt.Sprint(h.PID())); err != nil {
			return err
		}
		if err := IP("link set", port, "master", lan, "up"); err != nil {
			return err
		}
		if (lan == LANA || lan == LANB) && b.options.LinkBitsPerS > 0 {
			if err := b.SetLink(h.Name, lan, b.options.LinkBitsPerS); err != nil {
				return err
			}
		}
	}
	script := fmt.Sprintf(`set -e
ip link add %[1]s type bridge stp_state 0 mcast_snooping 0 forward_delay 0 group_fwd_mask 0x4000
ip link set bus0 master %[1]s up
ip link set %[1]s up
ip addr add %[5]s/24 dev %[1]s
ip addr add %[2]s/24 dev lana; ip link set lana address %[4]s up
ip addr add %[3]s/24 dev lanb; ip link set lanb address %[6]s up
ip addr add %[7]s/24 dev mgmt; ip link set mgmt address %[8]s up
`, BusBridge, Address(h.Number, LANA), Address(h.Number, LANB), PortMAC(h.Number, LANA), Address(h.Number, Bus),
		PortMAC(h.Number, LANB), h.Management(), PortMAC(h.Number, Management))
	_, err := h.Exec(ctx, "sh", "-c", script)
	return err
}

// Address returns the IP address of host number n in the given LAN.
func Address(n int, lan string) string {
	return fmt.Sprintf("10.77.%d.%d", map[string]int{LANA: 1, LANB: 2, Bus: 3, Management: 4}[lan], n)
}

// Management returns the host's address in the management network.
func (h *Host) Management() string { return Address(h.Number, Management) }

// Port returns the name of the switch port (an interface in the test bed's own network namespace) that connects the
// host to the LAN.
func Port(host, lan string) string { return host + "." + lan }

// PowerCut kills all processes of a host at once. It also deletes the host's links, because the kernel is slow to
// remove them along with the host's network namespace.
func (b *Bed) PowerCut(host string) error {
	h := b.hosts[host]
	h.switching.Lock()
	defer h.switching.Unlock()
	if !h.On() {
		return nil
	}
	return b.cut(h)
}

func (b *Bed) cut(h *Host) error {
	b.strip.disarm(h.Name)
	err := h.PowerCut()
	b.strip.disarm(h.Name) // a process on the host may have armed the watchdog again before it was killed
	for _, lan := range []string{Bus, LANA, LANB, Management} {
		_ = IP("link del", Port(h.Name, lan)) // the kernel may already have removed the veth pair
	}
	return err
}

// Close powers off all hosts and removes the bridges.
func (b *Bed) Close() error {
	var errs []error
	b.strip.close()
	for name := range b.hosts {
		errs = append(errs, b.PowerCut(name))
	}
	for _, bridge := range []string{Bus, LANA, LANB, Management} {
		errs = append(errs, IP("link del", bridge))
	}
	return errors.Join(errs...)
}

// IP runs the ip command in the test bed's own network namespace, outside all hosts. It splits each argument at spaces.
func IP(words ...string) error { return Run("ip", words...) }

// Run runs a program in the test bed's own network namespace, outside all hosts. It splits each argument at spaces.
func Run(program string, words ...string) error {
	args := strings.Fields(strings.Join(words, " "))
	cmd := exec.Command(program, args...)
	out, err := runOwn(cmd)
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
