package libxc

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Configure rewrites the guest's configuration, which is embedded in the first part of Xen's migration stream. head is
// that part (Head.Raw). Configure returns a copy of it in which the configuration is replaced by the result of change.
func Configure(head []byte, change func(config []byte) ([]byte, error)) ([]byte, error) {
	if len(head) < xlHeader+4 {
		return nil, errors.New("the header of Xen's migration stream is truncated")
	}
	n := binary.LittleEndian.Uint32(head[44:])
	if n < 4 || uint64(n) > uint64(len(head)-xlHeader) {
		return nil, fmt.Errorf("the Xen migration stream declares an invalid length of %d bytes for the guest's "+
			"configuration; the stream has %d bytes before its first memory page", n, len(head))
	}
	config, err := change(head[xlHeader+4 : xlHeader+n])
	if err != nil {
		return nil, err
	}
	b := append([]byte(nil), head[:44]...)
	b = binary.LittleEndian.AppendUint32(b, uint32(4+len(config)))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(config)))
	return append(append(b, config...), head[xlHeader+n:]...), nil
}
