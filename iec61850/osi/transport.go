package osi

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Codes of TPDUs and of their parameters (ISO 8073, 13).
const (
	tpduConnect    = 0xe0
	tpduConfirm    = 0xd0
	tpduDisconnect = 0x80
	tpduData       = 0xf0
	endOfMessage   = 0x80

	parameterSize    = 0xc0 // the binary logarithm of the largest TPDU
	parameterCalling = 0xc1
	parameterCalled  = 0xc2
)

const (
	tpktVersion = 3
	tpktHeader  = 4
	dataHeader  = 3
	// A TPDU has 128 to 8192 bytes. RFC 1006 allows even more if the connection request names no size.
	minSizeLog, maxSizeLog = 7, 13
	// localReference identifies our end of the transport connection. Class 0 does not use it.
	localReference = 1
	// maxEmptySegments limits the segments without data in one message. Some stacks send one as an acknowledgement.
	maxEmptySegments = 1024
)

// ErrTooLong is returned for a message that exceeds its limit. The rest of the message has not been read.
var ErrTooLong = errors.New("the message is longer than agreed")

// readHeader reads a TPKT (RFC 1006, 6) up to the end of the TPDU's header. It returns that header without its length
// byte, and the number of data bytes that follow.
func readHeader(r io.Reader) (header []byte, data int, err error) {
	var start [tpktHeader + 1]byte
	if _, err := io.ReadFull(r, start[:]); err != nil {
		return nil, 0, err
	}
	if start[0] != tpktVersion {
		return nil, 0, fmt.Errorf("the packet starts with 0x%02x and is not a TPKT", start[0])
	}
	total, length := int(binary.BigEndian.Uint16(start[2:])), int(start[4])
	if data = total - len(start) - length; length < 2 || data < 0 {
		return nil, 0, fmt.Errorf("a TPKT of %d bytes has a TPDU header of %d bytes", total, length)
	}
	header = make([]byte, length)
	if _, err := io.ReadFull(r, header); err != nil {
		return nil, 0, err
	}
	return header, data, nil
}

// readMessage reads data TPDUs up to the end mark. It checks the limit before it reads each segment. A disconnect
// request yields io.EOF.
func readMessage(r io.Reader, limit int) ([]byte, error) {
	var message []byte
	for empty := 0; empty < maxEmptySegments; {
		header, n, err := readHeader(r)
		switch {
		case err != nil:
			return nil, err
		case header[0] == tpduDisconnect:
			return nil, io.EOF
		case header[0] != tpduData:
			return nil, fmt.Errorf("received TPDU 0x%02x instead of data", header[0])
		case n > limit-len(message):
			return nil, ErrTooLong
		case n == 0:
			empty++
		}
		message = slices.Grow(message, n)[:len(message)+n]
		if _, err := io.ReadFull(r, message[len(message)-n:]); err != nil {
			return nil, err
		}
		if header[1]&endOfMessage != 0 && len(message) > 0 {
			return message, nil
		}
	}
	return nil, errors.New("too many segments have no data")
}

func appendTPKT(dst, header, data []byte) []byte {
	dst = binary.BigEndian.AppendUint16(append(dst, tpktVersion, 0), uint16(tpktHeader+1+len(header)+len(data)))
	return append(append(append(dst, byte(len(header))), header...), data...)
}

// segments cuts a message into data TPDUs of at most size bytes.
func segments(message []byte, size int) []byte {
	room := size - dataHeader
	out := make([]byte, 0, len(message)+(len(message)/room+1)*(tpktHeader+dataHeader))
	for ; len(message) > room; message = message[room:] {
		out = appendTPKT(out, []byte{tpduData, 0}, message[:room])
	}
	return appendTPKT(out, []byte{tpduData, endOfMessage}, message)
}

// connection is a connection request or a connection confirm.
type connection struct {
	reference  uint16 // of the sender
	size       int    // of the largest TPDU
	parameters []byte // the size and the selectors, encoded
}

// readConnection reads a TPDU with the code tpduConnect or tpduConfirm.
func readConnection(r io.Reader, code byte) (connection, error) {
	const fixed = 6 // code, two references, class
	header, data, err := readHeader(r)
	switch {
	case err != nil:
		return connection{}, err
	case header[0]&0xf0 != code || len(header) < fixed:
		return connection{}, fmt.Errorf("received TPDU 0x%02x of %d bytes; want 0x%02x", header[0], len(header), code)
	}
	// RFC 1006 allows user data here, but no protocol above defines any.
	if _, err := io.CopyN(io.Discard, r, int64(data)); err != nil {
		return connection{}, err
	}
	c := connection{reference: binary.BigEndian.Uint16(header[3:]), size: 1 << maxSizeLog}
	for rest := header[fixed:]; len(rest) > 0; {
		if len(rest) < 2 || int(rest[1]) > len(rest)-2 {
			return connection{}, errors.New("a parameter of the transport connection is truncated")
		}
		n := 2 + int(rest[1])
		switch {
		case rest[0] == parameterSize && n == 3:
			log := min(max(rest[2], minSizeLog), maxSizeLog)
			c.size, c.parameters = 1<<log, append(c.parameters, parameterSize, 1, log)
		case rest[0] == parameterCalling, rest[0] == parameterCalled:
			c.parameters = append(c.parameters, rest[:n]...)
		}
		rest = rest[n:]
	}
	return c, nil
}

// encodeConnection returns a connection request or confirm of class 0.
func encodeConnection(code byte, peer uint16, parameters []byte) []byte {
	header := []byte{code, byte(peer >> 8), byte(peer), 0, localReference, 0}
	return appendTPKT(nil, append(header, parameters...), nil)
}
