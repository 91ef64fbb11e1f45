package libxc

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Configure returns a copy of the stream's head (Head.Raw) in which change has rewritten the guest's configuration.
func Configure(head []byte, change func(config []byte) ([]byte, error)) ([]byte, error) {
	if len(head) < xlHeader+4 {
		return nil, errors.New("the head of the stream is truncated")
	}
	n := binary.LittleEndian.Uint32(head[44:])
	if n < 4 || uint64(n) > uint64(len(head)-xlHeader) {
		return nil, fmt.Errorf("invalid configuration length %d in a stream head of %d bytes", n, len(head))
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
