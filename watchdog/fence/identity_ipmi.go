package fence

import (
	"context"
	"errors"
	"fmt"

	"github.com/bougou/go-ipmi/pkg/types"

	"bumpless/watchdog/fence/rmcp"
)

// Identity implements Device. It returns the system GUID, and the product's serial number from the FRU inventory.
func (d *ipmi) Identity(ctx context.Context) (id Identity, err error) {
	err = d.do(ctx, func(s *rmcp.Session) error {
		uuid := ""
		guid, err := s.Do(ctx, rmcp.Request{NetFn: rmcp.NetFnApp, Command: getSystemGUID})
		if err != nil && !refused(err) {
			return fmt.Errorf("read the system GUID: %w", err)
		}
		if len(guid) >= 16 {
			uuid = formatUUID(swapSMBIOS(guid[:16])) // the byte order of most BMCs
		}
		serial, err := productSerial(ctx, s)
		if err != nil && !refused(err) {
			return fmt.Errorf("read the FRU inventory: %w", err)
		}
		id = NewIdentity(uuid, serial)
		return nil
	})
	return id, err
}

// productSerial returns the serial number in the product info area of FRU device 0, or "" if there is none (Platform
// Management FRU Information Storage Definition 1.0, sections 8, 12 and 13).
func productSerial(ctx context.Context, s *rmcp.Session) (string, error) {
	header, err := readFRU(ctx, s, 0, 8)
	if err != nil || header[0] != 1 || header[4] == 0 {
		return "", err
	}
	// The fields are the manufacturer, the name, the part number, the version and the serial number.
	const endOfFields, serialField = 0xc1, 4
	offset := int(header[4])*8 + 3
	for field := 0; ; field++ {
		b, err := readFRU(ctx, s, offset, 1)
		if err != nil || b[0] == endOfFields {
			return "", err
		}
		length := int(b[0] & 0x3f)
		if field == serialField {
			text, err := readFRU(ctx, s, offset+1, length)
			if err != nil {
				return "", err
			}
			return types.FRUFieldString(types.TypeLength(b[0]), text), nil
		}
		offset += 1 + length
	}
}

// readFRU reads exactly size bytes of FRU device 0 (IPMI 2.0, 34.2).
func readFRU(ctx context.Context, s *rmcp.Session, offset, size int) (data []byte, err error) {
	for len(data) < size {
		at, count := offset+len(data), min(size-len(data), maxRead)
		reply, err := s.Do(ctx, rmcp.Request{NetFn: rmcp.NetFnStorage, Command: readFRUData,
			Data: []byte{0, byte(at), byte(at >> 8), byte(count)}})
		if err != nil {
			return nil, err
		}
		if len(reply) < 2 {
			return nil, errShortReply
		}
		data = append(data, reply[1:]...)
	}
	return data[:size], nil
}

// errShortReply means that an authentic reply lacks a field.
var errShortReply = errors.New("the BMC's reply is too short")

// refused reports whether err means that the BMC has replied, but not with the requested data.
func refused(err error) bool { return errors.As(err, new(rmcp.Code)) || errors.Is(err, errShortReply) }
