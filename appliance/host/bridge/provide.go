package bridge

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"

	"github.com/jsimonetti/rtnetlink/v2"
	"github.com/jsimonetti/rtnetlink/v2/driver"

	"bumpless/iec61850/ether"
)

// Provide creates the bridge if it is missing, and attaches the port if it is detached. It changes nothing else, so a
// link that an operator has set down stays down. It refuses a port that the host uses for another purpose.
func Provide(name, port string) error {
	links, err := cachedInterfaces.Get()
	if err != nil {
		return err
	}
	s, _ := stateOf(name, links)
	if slices.ContainsFunc(s.Ports, func(p Port) bool { return p.Name == port }) {
		return nil
	}
	if !s.Exists {
		if err := create(name); err != nil {
			return fmt.Errorf("create bridge %s: %w", name, err)
		}
	}
	if len(s.Uplinks()) > 0 {
		return fmt.Errorf("bridge %s already has the port %s, and a second port could form a loop", name,
			s.Uplinks()[0].Name)
	}
	if err := checkUnused(port, links); err != nil {
		return err
	}
	return Join(name, port)
}

// checkUnused returns an error if the port is missing, belongs to a bridge or a bond, or has an address.
func checkUnused(port string, links []link) error {
	i := slices.IndexFunc(links, func(l link) bool { return value(l.Attributes).Name == port })
	if i < 0 {
		return fmt.Errorf("this host has no port %s", port)
	}
	if value(links[i].Attributes.Master) != 0 {
		return fmt.Errorf("port %s belongs to another bridge or to a bond", port)
	}
	addresses, err := (&net.Interface{Index: int(links[i].Index)}).Addrs()
	for _, a := range addresses {
		if ip, ok := a.(*net.IPNet); ok && ip.IP.IsGlobalUnicast() {
			return fmt.Errorf("port %s has the address %s, which would stop working in a bridge", port, ip)
		}
	}
	return err
}

// create creates a bridge for the station bus. STP is off, because it would block each new guest for 30 s. The
// forwarding mask lets PTP peer delay messages through (IEC/IEEE 61850-9-3).
func create(name string) error {
	conn, err := rtnetlink.Dial(nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	settings := &driver.Bridge{
		StpState: new(driver.BridgeStpStateDisabled), ForwardDelay: new(uint32(0)), GroupFwdMask: new(uint16(0x4000)),
	}
	if err := conn.Link.New(&link{Attributes: &rtnetlink.LinkAttributes{
		Name: name, Info: &rtnetlink.LinkInfo{Kind: "bridge", Data: settings},
	}}); err != nil {
		return err
	}
	// Without IPv6 the host has no address on the station bus.
	err = os.WriteFile("/proc/sys/net/ipv6/conf/"+name+"/disable_ipv6", []byte("1"), 0o644)
	if errors.Is(err, os.ErrNotExist) {
		err = nil // the kernel has no IPv6
	}
	return errors.Join(err, ether.Up(name))
}
