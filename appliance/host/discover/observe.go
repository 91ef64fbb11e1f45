package discover

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/bridge"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
	"bumpless/watchdog/device"
)

// ListenTime is long enough to receive a frame of an idle GOOSE publisher that repeats once a second.
const ListenTime = 1200 * time.Millisecond

// Observe returns the facts of this machine. It listens for GOOSE and Sampled Values for the given time, which needs
// CAP_NET_RAW. A port that is down stays down.
func Observe(listen time.Duration) (f Facts, err error) {
	all, err := bridge.Interfaces()
	if err != nil {
		return f, err
	}
	f.Ports = portsOf(all)
	var listeners sync.WaitGroup
	for i := range f.Ports {
		p := &f.Ports[i]
		p.Addresses = addressesOf(p.Name)
		source := p.Name
		if p.IsBridge() {
			source = p.Uplinks[0]
		}
		p.SpeedMbitPerS = speedOf(source)
		if p.Link && listen > 0 {
			listeners.Go(func() { p.Streams = receivesStreams(source, listen) })
		}
	}
	listeners.Wait()
	var system unix.Sysinfo_t
	if err := unix.Sysinfo(&system); err != nil {
		return f, fmt.Errorf("read the size of the memory: %w", err)
	}
	f.MemoryMiB = int(uint64(system.Totalram) * uint64(system.Unit) >> 20)
	f.Hostname, _ = os.Hostname() // without a name, the user gets no default
	f.Watchdogs, f.KVM = Watchdogs(), KVM() == nil
	return f, nil
}

// private matches the bridges that container and VM managers create for their own guests.
var private = regexp.MustCompile(`^(docker|virbr|lxcbr|lxdbr|incusbr|podman|cni|br-[0-9a-f]{12}$)`)

// portsOf returns the interfaces that lead out of the machine, without their addresses.
func portsOf(all []bridge.Interface) (ports []Port) {
	for _, i := range all {
		if !i.Ethernet || i.Master != "" || i.Kind == "tun" || private.MatchString(i.Name) {
			continue
		}
		p := Port{Name: i.Name, MAC: i.MAC, Down: i.Down, Link: i.Carrier, DefaultRoute: i.DefaultRoute}
		for _, member := range all {
			if i.Kind == "bridge" && member.Master == i.Name && member.Kind != "tun" {
				p.Uplinks = append(p.Uplinks, member.Name)
			}
		}
		if i.Kind != "bridge" || p.IsBridge() {
			ports = append(ports, p)
		}
	}
	return ports
}

func addressesOf(name string) (list []netip.Prefix) {
	i, err := net.InterfaceByName(name)
	if err != nil {
		return nil // the interface has just been removed
	}
	addresses, _ := i.Addrs() // as above
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
			list = append(list, p)
		}
	}
	slices.SortStableFunc(list, func(a, b netip.Prefix) int { return cmp.Compare(a.Addr().BitLen(), b.Addr().BitLen()) })
	return list
}

func speedOf(name string) int {
	text, _ := os.ReadFile("/sys/class/net/" + name + "/speed") // fails without a link
	n, _ := strconv.Atoi(strings.TrimSpace(string(text)))       // 0 means unknown
	return max(0, n)
}

func receivesStreams(port string, within time.Duration) bool {
	conn, err := ether.Open(port, goose.EtherType, sv.EtherType)
	if err != nil {
		return false // the proposal then rests on the other facts
	}
	defer conn.Close()
	for deadline := time.Now().Add(within); time.Now().Before(deadline); {
		if f, err := conn.Receive(deadline); err != nil || !f.Leaving {
			return err == nil
		}
	}
	return false
}

// Watchdogs returns the machine's watchdog devices without opening them. The first has the path /dev/watchdog.
func Watchdogs() (list []Watchdog) {
	paths, _ := filepath.Glob("/dev/watchdog[1-9]") // Glob fails only on a bad pattern
	for _, path := range append([]string{"/dev/watchdog"}, paths...) {
		if d, err := device.Describe(path); err == nil {
			list = append(list, Watchdog{Path: path, Identity: d.Identity, Software: d.Software()})
		}
	}
	return list
}

// kvmGetAPIVersion is the ioctl KVM_GET_API_VERSION, which always returns 12 (kernel, Documentation/virt/kvm/api.rst,
// 4.1).
const kvmGetAPIVersion, kvmAPIVersion = 0xae00, 12

// KVM returns an error unless /dev/kvm can be opened and has the expected API version.
func KVM() error {
	f, err := os.OpenFile("/dev/kvm", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	version, err := unix.IoctlRetInt(int(f.Fd()), kvmGetAPIVersion)
	if err == nil && version != kvmAPIVersion {
		err = fmt.Errorf("/dev/kvm: version %d, want %d", version, kvmAPIVersion)
	}
	return err
}
