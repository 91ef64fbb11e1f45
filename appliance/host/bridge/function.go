package bridge

import (
	"encoding/binary"
	"fmt"
	"net"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// SetFunctionMAC sets the MAC address of a network card's virtual function, like `ip link set PORT vf NUMBER mac
// MAC`. The function's user sees the address after the function's next reset.
func SetFunctionMAC(port string, number int, mac string) error {
	address, err := net.ParseMAC(mac)
	if err == nil {
		err = setFunction(port, functionMAC(uint32(number), address))
	}
	if err != nil {
		return fmt.Errorf("set the MAC address of virtual function %d of port %s to %s: %w", number, port, mac, err)
	}
	return nil
}

// SetFunctionVLAN puts a virtual function into a VLAN, like `ip link set PORT vf NUMBER vlan VLAN`. The card then
// tags outgoing frames and untags incoming frames. VLAN 0 means no VLAN.
func SetFunctionVLAN(port string, number, vlan int) error {
	if err := setFunction(port, functionVLAN(uint32(number), uint32(vlan))); err != nil {
		return fmt.Errorf("put virtual function %d of port %s into VLAN %d: %w", number, port, vlan, err)
	}
	return nil
}

// attribute is a netlink attribute of a virtual function (linux/if_link.h, IFLA_VF_INFO).
type attribute struct {
	kind  uint16
	value []byte
}

// functionMAC encodes a struct ifla_vf_mac.
func functionMAC(number uint32, mac net.HardwareAddr) attribute {
	const vfMAC, macBytes = 1, 32
	value := append(binary.NativeEndian.AppendUint32(nil, number), make([]byte, macBytes)...)
	copy(value[4:], mac)
	return attribute{vfMAC, value}
}

// functionVLAN encodes a struct ifla_vf_vlan with priority 0.
func functionVLAN(number, vlan uint32) attribute {
	const vfVLAN = 2
	value := binary.NativeEndian.AppendUint32(nil, number)
	value = binary.NativeEndian.AppendUint32(value, vlan)
	return attribute{vfVLAN, binary.NativeEndian.AppendUint32(value, 0)}
}

// setFunction sends a virtual function attribute to the card's driver.
func setFunction(port string, a attribute) error {
	const vfInfo = 1
	attributes := netlink.NewAttributeEncoder()
	attributes.Nested(unix.IFLA_VFINFO_LIST, func(list *netlink.AttributeEncoder) error {
		list.Nested(vfInfo, func(info *netlink.AttributeEncoder) error {
			info.Bytes(a.kind, a.value)
			return nil
		})
		return nil
	})
	return setLink(port, attributes)
}
