package nbd

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
)

// Client is the client's side of one connection. It is safe for concurrent use. The server may handle concurrent
// requests in any order.
type Client struct {
	// Size is the size of the export in bytes. Only Dial sets it.
	Size uint64

	conn io.ReadWriteCloser
	out  chan []byte
	// ended is done when the connection has ended. Its cause is the reason.
	ended context.Context
	end   context.CancelCauseFunc

	mu      sync.Mutex
	cookie  uint64
	pending map[uint64]*call
}

// call is a request that awaits its reply. data and errno may be read once done is closed.
type call struct {
	done  chan struct{}
	data  []byte
	errno Errno
}

// NewClient returns a Client for a connection that is in the transmission phase.
func NewClient(conn io.ReadWriteCloser) *Client {
	c := &Client{conn: conn, out: make(chan []byte), pending: map[uint64]*call{}}
	c.ended, c.end = context.WithCancelCause(context.Background())
	context.AfterFunc(c.ended, func() { _ = conn.Close() }) // Close of a TLS connection can block
	go c.send()
	go func() {
		in := bufio.NewReaderSize(conn, 64<<10)
		var err error
		for err == nil {
			err = c.receive(in)
		}
		c.end(fmt.Errorf("the NBD connection has ended: %w", err))
	}()
	return c
}

// Dial connects to an export of one of QEMU's servers on a unix socket. ctx bounds only the negotiation.
func Dial(ctx context.Context, socket, export string) (*Client, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	size, err := negotiate(conn, export)
	if !stop() {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = conn.Close() // may be closed already
		return nil, fmt.Errorf("open NBD export %s: %w", export, err)
	}
	c := NewClient(conn)
	c.Size = size
	return c, nil
}

// negotiate selects structured replies, the allocation map and the export. It returns the export's size in bytes.
func negotiate(conn io.ReadWriter, export string) (size uint64, err error) {
	hello := make([]byte, len(greeting)+2)
	if _, err := io.ReadFull(conn, hello); err != nil {
		return 0, err
	}
	if string(hello[:len(greeting)]) != greeting {
		return 0, fmt.Errorf("the server's greeting is %q", hello)
	}
	if _, err := conn.Write(be.AppendUint32(nil, fixedNewstyle|noZeroes)); err != nil {
		return 0, err
	}
	text := func(b []byte, s string) []byte { return append(be.AppendUint32(b, uint32(len(s))), s...) }
	if _, err := option(conn, optStructured, nil); err != nil {
		return 0, err
	}
	query := text(be.AppendUint32(text(nil, export), 1), "base:allocation")
	if _, err := option(conn, optMetaContext, query); err != nil {
		return 0, err
	}
	return option(conn, optGo, be.AppendUint16(text(nil, export), 0))
}

// option sends one option and reads its replies. It returns the export's size if a reply has it.
func option(conn io.ReadWriter, option uint32, data []byte) (size uint64, err error) {
	b := be.AppendUint32(be.AppendUint32(be.AppendUint64(nil, optionMagic), option), uint32(len(data)))
	if _, err := conn.Write(append(b, data...)); err != nil {
		return 0, err
	}
	for range maxOptions {
		var r struct {
			Magic                uint64
			Option, Kind, Length uint32
		}
		if err := binary.Read(conn, be, &r); err != nil {
			return 0, err
		}
		data, err := readBounded(conn, "option reply", r.Length, maxOption)
		switch {
		case err != nil:
			return 0, err
		case r.Magic != optionReplyMagic || r.Option != option || r.Kind&repError != 0:
			return 0, fmt.Errorf("the server has rejected option %d with %#x: %q", option, r.Kind, data)
		case r.Kind == repAck:
			return size, nil
		case r.Kind == repInfo && len(data) >= 10 && be.Uint16(data) == infoExport:
			size = be.Uint64(data[2:])
		}
	}
	return 0, fmt.Errorf("the server has sent more than %d replies to option %d", maxOptions, option)
}

// Close closes the connection without waiting. The server may still carry out requests that it has received.
func (c *Client) Close() { c.end(net.ErrClosed) }

// Done returns a channel that is closed when the connection has ended.
func (c *Client) Done() <-chan struct{} { return c.ended.Done() }

// Do sends a request and returns the data of the reply. An error that is not an Errno leaves open whether the server
// has carried out the request, or will do so.
func (c *Client) Do(ctx context.Context, r Request) ([]byte, error) {
	call := &call{done: make(chan struct{})}
	c.mu.Lock()
	c.cookie++
	cookie := c.cookie
	c.pending[cookie] = call
	c.mu.Unlock()
	b := be.AppendUint32(make([]byte, 0, 28+len(r.Data)), requestMagic)
	b = be.AppendUint64(be.AppendUint16(be.AppendUint16(b, r.Flags), uint16(r.Command)), cookie)
	b = append(be.AppendUint32(be.AppendUint64(b, r.Offset), r.Length), r.Data...)
	for out := c.out; ; out = nil {
		select {
		case out <- b:
			continue
		case <-call.done:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-c.ended.Done():
			select {
			case <-call.done: // the server replied before it closed the connection
			default:
				return nil, context.Cause(c.ended)
			}
		}
		if call.errno != 0 {
			return nil, call.errno
		}
		return call.data, nil
	}
}

// ReadAt returns length bytes of the export, at most MaxData.
func (c *Client) ReadAt(ctx context.Context, offset uint64, length uint32) ([]byte, error) {
	data, err := c.Do(ctx, Request{Command: Read, Flags: dontFragment, Offset: offset, Length: length})
	if err == nil && len(data) != int(length) {
		return nil, fmt.Errorf("an NBD read of %d bytes has returned %d", length, len(data))
	}
	return data, err
}

// IsZero reports whether the server knows, without reading it, that the whole range contains zeros.
func (c *Client) IsZero(ctx context.Context, offset uint64, length uint32) bool {
	const stateZero = 1 << 1
	for length > 0 {
		extent, err := c.Do(ctx, Request{Command: blockStatus, Flags: oneExtent, Offset: offset, Length: length})
		if err != nil || len(extent) < 8 || be.Uint32(extent) == 0 || be.Uint32(extent[4:])&stateZero == 0 {
			return false
		}
		n := min(length, be.Uint32(extent))
		offset, length = offset+uint64(n), length-n
	}
	return true
}

func (c *Client) send() {
	for {
		select {
		case <-c.ended.Done():
			return
		case b := <-c.out:
			if _, err := c.conn.Write(b); err != nil {
				c.end(fmt.Errorf("send an NBD request: %w", err))
			}
		}
	}
}

// receive reads one simple reply, or one chunk of a structured reply.
func (c *Client) receive(in io.Reader) error {
	var head [20]byte
	if _, err := io.ReadFull(in, head[:16]); err != nil {
		return err
	}
	cookie := be.Uint64(head[8:])
	c.mu.Lock()
	call := c.pending[cookie]
	c.mu.Unlock()
	if call == nil {
		return fmt.Errorf("an NBD reply has the unknown cookie %d", cookie)
	}
	switch magic := be.Uint32(head[:]); magic {
	case simpleMagic:
		call.errno = Errno(be.Uint32(head[4:]))
	case structuredMagic:
		if _, err := io.ReadFull(in, head[16:]); err != nil {
			return err
		}
		data, err := readBounded(in, "reply", be.Uint32(head[16:]), 8+MaxData)
		if err == nil {
			err = call.add(be.Uint16(head[6:]), data)
		}
		if err != nil || be.Uint16(head[4:])&chunkDone == 0 {
			return err
		}
	default:
		return fmt.Errorf("an NBD reply has the magic number %#x", magic)
	}
	c.mu.Lock()
	delete(c.pending, cookie)
	c.mu.Unlock()
	close(call.done)
	return nil
}

// add stores one chunk of a structured reply.
func (c *call) add(kind uint16, data []byte) error {
	switch {
	case kind == chunkNone:
	case kind&chunkError != 0 && len(data) >= 4 && be.Uint32(data) != 0:
		c.errno = Errno(be.Uint32(data))
	case c.data != nil:
		return errors.New("an NBD reply has more than one chunk of data")
	case kind == chunkData && len(data) >= 8: // after an offset
		c.data = data[8:]
	case kind == chunkStatus && len(data) >= 4: // after the id of a context
		c.data = data[4:]
	default:
		return fmt.Errorf("an NBD reply has a chunk of type %d with %d bytes", kind, len(data))
	}
	return nil
}
