package qemu

import (
	"errors"
	"net"

	"bumpless/migrate/stream"
)

// streamBuffer is the buffer size for reading or writing a migration stream, in bytes.
const streamBuffer = 256 << 10

// Stream reads the migration stream that QEMU writes to a socket pair.
type Stream struct {
	*stream.PassReader
	pipe *net.UnixConn
}

func newStream(pipe *net.UnixConn) *Stream {
	unread := func() int64 { return inPipe(pipe) }
	return &Stream{stream.NewPassReader(stream.NewReader(pipe, streamBuffer), unread), pipe}
}

// Next returns the next item of the migration stream. If the item is a PING for the destination's QEMU, Next
// answers it at once on that QEMU's behalf.
func (s *Stream) Next() (stream.Item, error) {
	r, err := s.PassReader.Next()
	if err == nil && r.Kind == stream.Command && r.Number == stream.CommandPing {
		err = s.answerPing(r.Raw)
	}
	return r, err
}

func (s *Stream) answerPing(raw []byte) error {
	if len(raw) < 9 {
		return errors.New("QEMU stream: PING without its value")
	}
	return stream.WriteReturn(s.pipe, stream.ReturnMessage{Type: stream.ReturnPong, Data: raw[5:9]})
}

// Close closes this process's end of the socket pair. QEMU's migration fails, and pending reads return an error.
func (s *Stream) Close() { s.pipe.Close() }
