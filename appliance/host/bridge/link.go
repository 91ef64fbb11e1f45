package bridge

import (
	"encoding/binary"
	"fmt"
	"net"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// tapQueue is the length of a new tap's queue, in frames (DEFAULT_TX_QUEUE_LEN).
const tapQueue = 1000

// DropQueued discards the frames that are queued in a tap for its guest, and lets the tap queue new frames.
func DropQueued(tap string) error {
	if err := CloseQueue(tap); err != nil {
		return err
	}
	return setQueue(tap, tapQueue)
}

// CloseQueue makes a tap discard the frames for its guest until DropQueued is called. It sets the queue length to 0,
// which also makes the kernel drop the queued frames (tun_queue_resize).
func CloseQueue(tap string) error { return setQueue(tap, 0) }

func setQueue(tap string, frames uint32) error {
	attributes := netlink.NewAttributeEncoder()
	attributes.Uint32(unix.IFLA_TXQLEN, frames)
	if err := setLink(tap, attributes); err != nil {
		return fmt.Errorf("set the queue of %s to %d frames: %w", tap, frames, err)
	}
	return nil
}

// setLink changes an interface by sending RTM_SETLINK with a struct ifinfomsg and the attributes (rtnetlink(7)).
func setLink(port string, attributes *netlink.AttributeEncoder) error {
	const headBytes = 16
	link, err := net.InterfaceByName(port)
	if err != nil {
		return err
	}
	head := make([]byte, headBytes)
	binary.NativeEndian.PutUint32(head[4:], uint32(link.Index))
	b, err := attributes.Encode()
	if err != nil {
		return err
	}
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.RTM_SETLINK, Flags: netlink.Request | netlink.Acknowledge},
		Data:   append(head, b...),
	})
	return err
}
