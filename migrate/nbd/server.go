package nbd

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
)

// exportFlags announces the export's features: has-flags, flush, FUA, trim and write-zeroes.
const exportFlags = 1 | 1<<2 | 1<<3 | 1<<5 | 1<<6

// Greet performs the server's side of the negotiation for an export of size bytes, whatever name the client asks for.
func Greet(conn io.ReadWriter, size uint64) error {
	if _, err := conn.Write(be.AppendUint16([]byte(greeting), fixedNewstyle|noZeroes)); err != nil {
		return err
	}
	var flags uint32
	if err := binary.Read(conn, be, &flags); err != nil {
		return err
	}
	for range maxOptions {
		var o struct {
			Magic          uint64
			Option, Length uint32
		}
		if err := binary.Read(conn, be, &o); err != nil {
			return err
		}
		if o.Magic != optionMagic {
			return fmt.Errorf("NBD option %d has the magic number %#x", o.Option, o.Magic)
		}
		if _, err := readBounded(conn, "option", o.Length, maxOption); err != nil {
			return err
		}
		if o.Option == optGo {
			export := be.AppendUint16(be.AppendUint64([]byte{0, infoExport}, size), exportFlags)
			sizes := []byte{0, infoBlockSize}
			for _, n := range []uint32{1, 4096, MaxData} { // minimum, preferred, maximum
				sizes = be.AppendUint32(sizes, n)
			}
			b := appendOptionReply(appendOptionReply(nil, optGo, repInfo, export), optGo, repInfo, sizes)
			_, err := conn.Write(appendOptionReply(b, optGo, repAck, nil))
			return err
		}
		if _, err := conn.Write(appendOptionReply(nil, o.Option, repUnsupported, nil)); err != nil {
			return err
		}
	}
	return fmt.Errorf("an NBD client has sent %d options without selecting an export", maxOptions)
}

func appendOptionReply(b []byte, option, kind uint32, data []byte) []byte {
	b = be.AppendUint64(b, optionReplyMagic)
	for _, n := range []uint32{option, kind, uint32(len(data))} {
		b = be.AppendUint32(b, n)
	}
	return append(b, data...)
}

// Handler answers one request. The client receives an Errno as the request's error. Any other error closes the
// connection without an answer. Only the reply to a private command may have data, of at most MaxData bytes.
type Handler func(Request) (data []byte, err error)

// maxHandlers is the maximum number of requests of one connection that are handled at the same time.
const maxHandlers = 128

// Serve performs the server's side of the transmission phase, and calls handle on a new goroutine for each request. It
// closes conn and waits for those calls before it returns. It returns nil only if the client has announced its
// disconnection.
func Serve(conn io.ReadWriteCloser, handle Handler) error {
	var handlers sync.WaitGroup
	defer handlers.Wait()
	defer conn.Close()
	var writing sync.Mutex
	slots := make(chan struct{}, maxHandlers)
	in := bufio.NewReaderSize(conn, 64<<10)
	for {
		cookie, r, err := readRequest(in)
		if err != nil || r.Command == disconnect {
			return err
		}
		slots <- struct{}{}
		handlers.Go(func() {
			defer func() { <-slots }()
			data, err := handle(r)
			var errno Errno
			if err == nil || errors.As(err, &errno) {
				writing.Lock()
				_, err = conn.Write(encodeReply(cookie, data, errno))
				writing.Unlock()
			}
			if err != nil {
				_ = conn.Close() // ends the loop, which returns the error of its read
			}
		})
	}
}

func readRequest(in io.Reader) (cookie uint64, r Request, err error) {
	var b [28]byte
	if _, err := io.ReadFull(in, b[:]); err != nil {
		return 0, r, err
	}
	if magic := be.Uint32(b[:]); magic != requestMagic {
		return 0, r, fmt.Errorf("an NBD request has the magic number %#x, want %#x", magic, requestMagic)
	}
	r = Request{
		Flags:   be.Uint16(b[4:]),
		Command: Command(be.Uint16(b[6:])),
		Offset:  be.Uint64(b[16:]),
		Length:  be.Uint32(b[24:]),
	}
	if r.Command == Write {
		r.Data, err = readBounded(in, "write", r.Length, MaxData)
	}
	return be.Uint64(b[8:]), r, err
}

// encodeReply returns a simple reply, or a structured reply of one chunk if there is data.
func encodeReply(cookie uint64, data []byte, errno Errno) []byte {
	if errno != 0 || len(data) == 0 {
		return be.AppendUint64(be.AppendUint32(be.AppendUint32(nil, simpleMagic), uint32(errno)), cookie)
	}
	b := be.AppendUint16(be.AppendUint16(be.AppendUint32(nil, structuredMagic), chunkDone), chunkData)
	b = be.AppendUint32(be.AppendUint64(b, cookie), uint32(8+len(data)))
	return append(be.AppendUint64(b, 0), data...) // the data follows an offset
}
