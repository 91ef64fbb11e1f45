//go:build linux

package lan

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
)

// KeepNeighbours makes the interface that has the IP address keep the MAC addresses of the other hosts while it has no
// carrier. By default Linux forgets them, asks again while the link is still down, and repeats that request only after
// a second. A link that flaps faster then never carries a packet, and every outage lasts up to a second longer.
//
// It does nothing if no interface has the address, or if the kernel is older than Linux 5.16 and lacks the setting.
func KeepNeighbours(address string) error {
	ip, err := netip.ParseAddr(address)
	if err != nil || ip.IsLoopback() {
		return err
	}
	name := Interface(address)
	if name == "" {
		return nil
	}
	path := "/proc/sys/net/ipv4/conf/" + name + "/arp_evict_nocarrier"
	if ip.Is6() {
		path = "/proc/sys/net/ipv6/conf/" + name + "/ndisc_evict_nocarrier"
	}
	if value, err := os.ReadFile(path); errors.Is(err, fs.ErrNotExist) || string(value) == "0\n" {
		return nil
	}
	if err := os.WriteFile(path, []byte("0\n"), 0); err != nil {
		return fmt.Errorf("keep the neighbours of %s without a carrier: %w", name, err)
	}
	return nil
}
