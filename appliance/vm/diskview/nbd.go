package diskview

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// Constants of the NBD protocol (github.com/NetworkBlockDevice/nbd, doc/proto.md).
const (
	optionMagic        = 0x49484156454f5054
	fixedAndNoZeros    = 3 // the client's flags
	optExportName      = 1
	optStructuredReply = 8
	replyAck           = 1
	requestMagic       = 0x25609513
	chunkMagic         = 0x668e33ef
	chunkDone          = 1 // a flag
	chunkNone          = 0
	chunkData          = 1
	chunkHole          = 2
)

const (
	// maxRead is the size of one request. A guest's write waits for a read of the same blocks, so requests are small.
	maxRead = 1 << 20
	// readTimeout limits the handshake and each request.
	readTimeout = time.Minute
)

// Disk is the content of one disk, as the guest sees it. It is not safe for concurrent use.
type Disk struct {
	Bytes int64
	conn  net.Conn
}

func send(w io.Writer, values ...any) (err error) {
	var b []byte
	for _, v := range values {
		if b, err = binary.Append(b, binary.BigEndian, v); err != nil {
			return err
		}
	}
	_, err = w.Write(b)
	return err
}

func receive(r io.Reader, into any) error { return binary.Read(r, binary.BigEndian, into) }

// handshake opens an export. It asks for structured replies, in which holes take no space.
func handshake(conn net.Conn, export string) (*Disk, error) {
	var greeting [18]byte
	var ack struct {
		Magic                uint64
		Option, Type, Length uint32
	}
	var about struct {
		Bytes int64
		Flags uint16
	}
	err := errors.Join(conn.SetDeadline(time.Now().Add(readTimeout)), receive(conn, &greeting),
		send(conn, uint32(fixedAndNoZeros), uint64(optionMagic), uint32(optStructuredReply), uint32(0)),
		receive(conn, &ack))
	if err == nil && (ack.Type != replyAck || ack.Length != 0) {
		err = errors.New("the server has no structured replies")
	}
	if err == nil {
		err = errors.Join(send(conn, uint64(optionMagic), uint32(optExportName), uint32(len(export)), []byte(export)),
			receive(conn, &about))
	}
	if err == nil && about.Bytes < 0 {
		err = errors.New("the size is invalid")
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("open the disk by NBD: %w", err)
	}
	return &Disk{about.Bytes, conn}, nil
}

// ReadAt implements io.ReaderAt for a range within the disk.
func (d *Disk) ReadAt(b []byte, offset int64) (n int, err error) {
	for n < len(b) {
		part, at := b[n:min(n+maxRead, len(b))], offset+int64(n)
		err := errors.Join(d.conn.SetDeadline(time.Now().Add(readTimeout)),
			send(d.conn, uint32(requestMagic), uint32(0), uint64(0), at, uint32(len(part))))
		if err == nil {
			err = readReply(d.conn, part, at)
		}
		if err != nil {
			return n, fmt.Errorf("read at offset %d: %w", at, err)
		}
		n += len(part)
	}
	return n, nil
}

// readReply reads the reply to a request for len(b) bytes at offset. QEMU sends the parts without gaps, by ascending
// offset.
func readReply(r io.Reader, b []byte, offset int64) error {
	invalid := errors.New("the NBD server's reply is invalid")
	for {
		var h struct {
			Magic       uint32
			Flags, Type uint16
			Cookie      uint64
			Length      uint32
		}
		if err := receive(r, &h); err != nil {
			return err
		}
		switch {
		case h.Magic != chunkMagic:
			return invalid
		case h.Type == chunkData && h.Length > 8 || h.Type == chunkHole && h.Length == 12:
			var at int64
			size := h.Length - 8
			err := receive(r, &at)
			if h.Type == chunkHole {
				err = errors.Join(err, receive(r, &size))
			}
			if err != nil || at != offset || size == 0 || int64(size) > int64(len(b)) {
				return errors.Join(invalid, err)
			}
			if h.Type == chunkHole {
				clear(b[:size])
			} else if _, err := io.ReadFull(r, b[:size]); err != nil {
				return err
			}
			b, offset = b[size:], offset+int64(size)
		case h.Type != chunkNone || h.Flags&chunkDone == 0:
			return errors.New("the disk has an error, or its scratch file was full or too slow")
		}
		if h.Flags&chunkDone != 0 && len(b) > 0 {
			return invalid
		} else if h.Flags&chunkDone != 0 {
			return nil
		}
	}
}

// Close closes the connection. It may be called during a read.
func (d *Disk) Close() error { return d.conn.Close() }
