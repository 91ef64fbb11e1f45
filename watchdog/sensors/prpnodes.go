package sensors

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/mdlayher/genetlink"
)

// The kernel's PRP and HSR driver keeps a table of the other nodes. It reports by generic netlink how long ago each
// node was seen on each leg. The command and attribute numbers are from linux/hsr_netlink.h.
const (
	hsrFamily        = "HSR"
	hsrGetNodeStatus = 3
	hsrGetNodeList   = 5

	hsrNodeAddress = 1
	hsrInterface   = 2
	hsrAgeA        = 3
	hsrAgeB        = 4
	hsrInterfaceA  = 8
	hsrInterfaceB  = 9
)

// maxNodes is the most PRP nodes that are checked. One netlink reply holds about 300.
const maxNodes = 512

// netlinkTimeout limits a query of the node table. The kernel normally replies in microseconds.
const netlinkTimeout = 2 * time.Second

// prpNode is another node of the network.
type prpNode struct {
	Address string
	Legs    [2]prpLeg
}

// prpLeg is one of this host's two PRP ports, with the time since a node was last seen on it.
type prpLeg struct {
	Interface int // its index
	Age       time.Duration
}

// prpNodes reads the table of a PRP or HSR interface by its index.
func prpNodes(device int) (list []prpNode, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("read the nodes of PRP interface %d: %w", device, err)
		}
	}()
	found, err := askHSR(hsrGetNodeList, attribute(hsrInterface, index(device)))
	if err != nil || len(found) == 0 {
		return nil, err
	}
	addresses, err := decodeNodeList(found[0])
	if err != nil || len(addresses) == 0 {
		return nil, err
	}
	var requests [][]byte
	for _, a := range addresses {
		requests = append(requests, append(attribute(hsrInterface, index(device)), attribute(hsrNodeAddress, a)...))
	}
	answers, err := askHSR(hsrGetNodeStatus, requests...)
	for _, b := range answers {
		n, err := decodeNode(b)
		if err != nil {
			return nil, err
		}
		list = append(list, n)
	}
	return list, err
}

// askHSR sends the requests one by one and returns the replies. A node that has just expired yields no reply.
func askHSR(command uint8, requests ...[]byte) (answers [][]byte, err error) {
	c, err := genetlink.Dial(nil)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(netlinkTimeout)); err != nil {
		return nil, err
	}
	family, err := c.GetFamily(hsrFamily)
	if err != nil {
		return nil, err
	}
	const request = 1 // NLM_F_REQUEST without NLM_F_ACK, so there is exactly one reply
	for _, r := range requests {
		list, err := c.Execute(genetlink.Message{
			Header: genetlink.Header{Command: command, Version: family.Version},
			Data:   r,
		}, family.ID, request)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return answers, err
		case err == nil && len(list) > 0:
			answers = append(answers, list[0].Data)
		}
	}
	return answers, nil
}

func index(device int) []byte { return binary.NativeEndian.AppendUint32(nil, uint32(device)) }

// attribute encodes a netlink attribute: length, type and value, padded to 4 bytes (netlink(7)).
func attribute(kind uint16, value []byte) []byte {
	b := binary.NativeEndian.AppendUint16(nil, uint16(4+len(value)))
	b = append(binary.NativeEndian.AppendUint16(b, kind), value...)
	return append(b, make([]byte, -len(b)&3)...)
}

// attributes calls visit for every netlink attribute in b whose type is in size. size gives the required value lengths.
func attributes(b []byte, size map[uint16]int, visit func(kind uint16, value []byte)) error {
	for len(b) >= 4 {
		n, kind := int(binary.NativeEndian.Uint16(b)), binary.NativeEndian.Uint16(b[2:])&0x3fff // without its flags
		if n < 4 || n > len(b) {
			return fmt.Errorf("attribute %d has %d bytes of %d", kind, n, len(b))
		}
		if want, known := size[kind]; known {
			if n-4 != want {
				return fmt.Errorf("attribute %d has a value of %d bytes, want %d", kind, n-4, want)
			}
			visit(kind, b[4:n])
		}
		b = b[min((n+3)&^3, len(b)):]
	}
	return nil
}

func decodeNodeList(b []byte) (addresses [][]byte, err error) {
	err = attributes(b, map[uint16]int{hsrNodeAddress: 6}, func(_ uint16, value []byte) {
		if len(addresses) < maxNodes {
			addresses = append(addresses, value)
		}
	})
	return addresses, err
}

func decodeNode(b []byte) (n prpNode, err error) {
	sizes := map[uint16]int{hsrNodeAddress: 6, hsrAgeA: 4, hsrAgeB: 4, hsrInterfaceA: 4, hsrInterfaceB: 4}
	err = attributes(b, sizes, func(kind uint16, value []byte) {
		switch kind {
		case hsrNodeAddress:
			n.Address = net.HardwareAddr(value).String()
		case hsrAgeA, hsrAgeB:
			n.Legs[kind-hsrAgeA].Age = time.Duration(binary.NativeEndian.Uint32(value)) * time.Millisecond
		case hsrInterfaceA, hsrInterfaceB:
			n.Legs[kind-hsrInterfaceA].Interface = int(binary.NativeEndian.Uint32(value))
		}
	})
	return n, err
}
