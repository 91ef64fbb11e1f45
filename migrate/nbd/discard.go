// Package nbd implements an NBD server that acknowledges writes and discards them. A disk mirror that has lost its
// target uses this server until the mirror is cancelled, because QEMU 10.0.2 crashes if a mirror fails while the guest
// writes.
//
// The protocol is specified in doc/proto.md of github.com/NetworkBlockDevice/nbd. The server supports only fixed
// newstyle negotiation and simple replies.
package nbd

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Constants of the NBD protocol.
const (
	greeting     = "NBDMAGICIHAVEOPT"
	optionMagic  = 0x49484156454F5054 // IHAVEOPT
	optionReply  = 0x3e889045565a9
	requestMagic = 0x25609513
	replyMagic   = 0x67446698

	fixedNewstyle = 1
	noZeroes      = 2

	optAbort = 2
	optGo    = 7

	repAck         = 1
	repInfo        = 3
	repUnsupported = 1<<31 | 1

	// exportFlags announces the export's features: has-flags, flush, FUA, trim and write-zeroes.
	exportFlags = 1 | 1<<2 | 1<<3 | 1<<5 | 1<<6

	cmdRead       = 0
	cmdWrite      = 1
	cmdDisconnect = 2

	notPermitted = 1 // EPERM
)

// Size limits, in bytes, for a client's options and writes.
const (
	maxOption = 8 << 10
	maxWrite  = 64 << 20 // QEMU sends 32 MiB at most
)

// errEnded means that the client disconnected normally.
var errEnded = errors.New("the client has disconnected")

// Discard serves an export of size bytes until the client disconnects. It acknowledges and drops writes, and rejects
// reads.
func Discard(conn io.ReadWriter, size uint64) error {
	in := bufio.NewReaderSize(conn, 64<<10)
	err := negotiate(conn, in, size)
	for err == nil {
		err = answer(conn, in)
	}
	if errors.Is(err, errEnded) {
		return nil
	}
	return fmt.Errorf("answer an NBD client: %w", err)
}

func negotiate(out io.Writer, in io.Reader, size uint64) error {
	if _, err := out.Write(binary.BigEndian.AppendUint16([]byte(greeting), fixedNewstyle|noZeroes)); err != nil {
		return err
	}
	var flags uint32
	if err := binary.Read(in, binary.BigEndian, &flags); err != nil {
		return err
	}
	for {
		var o struct {
			Magic          uint64
			Option, Length uint32
		}
		if err := binary.Read(in, binary.BigEndian, &o); err != nil {
			return err
		}
		if o.Magic != optionMagic || o.Length > maxOption {
			return fmt.Errorf("invalid NBD option %d: magic number %#x, length %d bytes (at most %d are allowed)",
				o.Option, o.Magic, o.Length, maxOption)
		}
		if _, err := io.CopyN(io.Discard, in, int64(o.Length)); err != nil {
			return err
		}
		switch o.Option {
		case optAbort:
			return errors.Join(errEnded, reply(out, o.Option, repAck, nil))
		case optGo:
			// Information type 0 (NBD_INFO_EXPORT) carries the export's size and flags.
			info := binary.BigEndian.AppendUint64([]byte{0, 0}, size)
			info = binary.BigEndian.AppendUint16(info, exportFlags)
			return errors.Join(reply(out, o.Option, repInfo, info), reply(out, o.Option, repAck, nil))
		default:
			if err := reply(out, o.Option, repUnsupported, nil); err != nil {
				return err
			}
		}
	}
}

func reply(out io.Writer, option, kind uint32, data []byte) error {
	b := binary.BigEndian.AppendUint64(nil, optionReply)
	for _, n := range []uint32{option, kind, uint32(len(data))} {
		b = binary.BigEndian.AppendUint32(b, n)
	}
	_, err := out.Write(append(b, data...))
	return err
}

// answer reads one request and sends its reply.
func answer(out io.Writer, in io.Reader) error {
	var r struct {
		Magic          uint32
		Flags, Command uint16
		Handle, Offset uint64
		Length         uint32
	}
	if err := binary.Read(in, binary.BigEndian, &r); err != nil {
		return err
	}
	if r.Magic != requestMagic {
		return fmt.Errorf("a request has the magic number %#x, want %#x", r.Magic, uint32(requestMagic))
	}
	failed := uint32(0)
	switch r.Command {
	case cmdDisconnect:
		return errEnded
	case cmdRead:
		failed = notPermitted
	case cmdWrite:
		if r.Length > maxWrite {
			return fmt.Errorf("a write has %d bytes, want at most %d", r.Length, maxWrite)
		}
		if _, err := io.CopyN(io.Discard, in, int64(r.Length)); err != nil {
			return err
		}
	}
	b := binary.BigEndian.AppendUint32(nil, replyMagic)
	b = binary.BigEndian.AppendUint32(b, failed)
	_, err := out.Write(binary.BigEndian.AppendUint64(b, r.Handle))
	return err
}
