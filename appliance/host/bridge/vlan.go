package bridge

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// JoinVLAN is like Join, but makes the interface an access port of a VLAN. The bridge tags the guest's frames and
// untags frames for the guest. The bridge's uplinks carry the VLAN tagged. VLAN 0 means no VLAN.
func JoinVLAN(bridge, port string, vlan int) error {
	err := Join(bridge, port)
	if vlan == 0 || err != nil {
		return err
	}
	if err := setVLAN(bridge, port, uint16(vlan)); err != nil {
		return fmt.Errorf("add %s to VLAN %d of bridge %s: %w", port, vlan, bridge, err)
	}
	return nil
}

// defaultVLAN is the VLAN that a bridge assigns to each new port (vlan_default_pvid).
const defaultVLAN = 1

// Flags of a port's VLAN (linux/if_bridge.h, BRIDGE_VLAN_INFO_*).
const (
	pvid     = 1 << 1 // untagged incoming frames belong to this VLAN
	untagged = 1 << 2 // outgoing frames of this VLAN have no tag
)

func setVLAN(bridge, port string, vlan uint16) error {
	links, err := interfaces()
	if err != nil {
		return err
	}
	s, _ := stateOf(bridge, links)
	if !s.VLANFiltering {
		return errors.New("the bridge does not filter VLANs: run `ip link set " + bridge +
			" type bridge vlan_filtering 1`, and do the same in the host's network configuration")
	}
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return fmt.Errorf("open a netlink socket: %w", err)
	}
	defer conn.Close()
	index := func(name string) (index uint32) {
		for _, l := range links {
			if l.Attributes != nil && l.Attributes.Name == name {
				index = l.Index
			}
		}
		return index
	}
	for _, uplink := range s.Uplinks() {
		if uplink.Name == port {
			continue
		}
		if err := portVLAN(conn, unix.RTM_SETLINK, index(uplink.Name), vlan, 0); err != nil {
			return fmt.Errorf("on %s: %w", uplink.Name, err)
		}
	}
	if vlan != defaultVLAN { // the guest must not receive the default VLAN's frames
		if err := portVLAN(conn, unix.RTM_DELLINK, index(port), defaultVLAN, 0); err != nil &&
			!errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return portVLAN(conn, unix.RTM_SETLINK, index(port), vlan, pvid|untagged)
}

// portVLAN adds a VLAN to a bridge port or removes it, like `bridge vlan`. The message is a struct ifinfomsg of the
// family AF_BRIDGE with a struct bridge_vlan_info (rtnetlink(7)).
func portVLAN(conn *netlink.Conn, kind netlink.HeaderType, index uint32, vlan, flags uint16) error {
	const headBytes, vlanInfo = 16, 2 // IFLA_BRIDGE_VLAN_INFO
	head := make([]byte, headBytes)
	head[0] = unix.AF_BRIDGE
	binary.NativeEndian.PutUint32(head[4:], index)
	info := binary.NativeEndian.AppendUint16(binary.NativeEndian.AppendUint16(nil, flags), vlan)
	attributes := netlink.NewAttributeEncoder()
	attributes.Nested(unix.IFLA_AF_SPEC, func(inner *netlink.AttributeEncoder) error {
		inner.Bytes(vlanInfo, info)
		return nil
	})
	b, err := attributes.Encode()
	if err == nil {
		_, err = conn.Execute(netlink.Message{
			Header: netlink.Header{Type: kind, Flags: netlink.Request | netlink.Acknowledge},
			Data:   append(head, b...),
		})
	}
	return err
}
