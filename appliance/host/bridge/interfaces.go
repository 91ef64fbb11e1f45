package bridge

import (
	"fmt"

	"github.com/jsimonetti/rtnetlink/v2"
	"golang.org/x/sys/unix"
)

// Interface is a network interface of this host.
type Interface struct {
	Name, MAC string
	Kind      string // such as bridge, bond or tun; "" for hardware
	Master    string // the bridge or bond to which the interface belongs, or ""
	Ethernet  bool
	Down      bool // switched off by the operating system, so Carrier is false even with a cable
	Carrier   bool
	// DefaultRoute is true if a default route of the main table leaves through the interface.
	DefaultRoute bool
}

// Interfaces returns the network interfaces, sorted by their index.
func Interfaces() (list []Interface, err error) {
	links, err := interfaces()
	if err != nil {
		return nil, err
	}
	routed, err := defaultRoutes()
	if err != nil {
		return nil, fmt.Errorf("list the routes: %w", err)
	}
	names := map[uint32]string{}
	for _, l := range links {
		names[l.Index] = value(l.Attributes).Name
	}
	for _, l := range links {
		a := value(l.Attributes)
		list = append(list, Interface{
			Name: a.Name, MAC: a.Address.String(), Kind: value(a.Info).Kind, Master: names[value(a.Master)],
			Ethernet: l.Type == unix.ARPHRD_ETHER, Carrier: l.Flags&unix.IFF_LOWER_UP != 0, DefaultRoute: routed[l.Index],
			Down: l.Flags&unix.IFF_UP == 0,
		})
	}
	return list, nil
}

// defaultRoutes returns the indexes of the interfaces that have a default route.
func defaultRoutes() (map[uint32]bool, error) {
	conn, err := rtnetlink.Dial(nil)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	routes, err := conn.Route.List()
	found := map[uint32]bool{}
	for _, r := range routes {
		if r.DstLength == 0 && r.Table == unix.RT_TABLE_MAIN && r.Type == unix.RTN_UNICAST {
			found[r.Attributes.OutIface] = true
		}
	}
	return found, err
}
