// Package qmp is a client for the QEMU Machine Protocol (docs/interop/qmp-spec.rst) over a unix socket. It can pass
// file descriptors for the `getfd` command.
package qmp

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// maxMessage is the maximum size of a message from QEMU, in bytes.
const maxMessage = 4 << 20

// eventBacklog is the maximum number of unread events. Beyond it, the oldest events are dropped.
const eventBacklog = 1024

// Error is QEMU's error reply to a command.
type Error struct {
	Command string
	Class   string `json:"class"`
	Desc    string `json:"desc"`
}

func (e *Error) Error() string { return fmt.Sprintf("QMP %s: %s", e.Command, e.Desc) }

// ErrClosed means that the connection to QEMU has ended.
var ErrClosed = errors.New("the monitor connection is closed")

// Event is an asynchronous message from QEMU.
type Event struct {
	Name string          `json:"event"`
	Data json.RawMessage `json:"data"`
	At   time.Time       `json:"-"` // when it was read here
}

// Client is a connection to QEMU's monitor. It is safe for concurrent use and runs one command at a time.
type Client struct {
	conn *net.UnixConn
	// Events carries QEMU's events in order. It is closed with the connection.
	Events chan Event

	command sync.Mutex             // one command at a time
	name    string                 // random prefix for this connection's command IDs
	count   uint64                 // number of commands sent; guarded by command
	awaited atomic.Pointer[string] // ID of the command that awaits its reply
	replies chan reply
	done    chan struct{}
	err     error // why the connection ended, once done is closed
}

type reply struct {
	ID     string          `json:"id"`
	Return json.RawMessage `json:"return"`
	Error  *Error          `json:"error"`
	Event
	Greeting json.RawMessage `json:"QMP"`
}

// Dial connects and negotiates the capabilities.
func Dial(ctx context.Context, path string) (*Client, error) {
	var d net.Dialer
	raw, err := d.DialContext(ctx, "unix", path)
	// QEMU serves one client and queues few others. A full queue is no error of the monitor.
	for errors.Is(err, syscall.EAGAIN) && ctx.Err() == nil {
		time.Sleep(5 * time.Millisecond)
		raw, err = d.DialContext(ctx, "unix", path)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to QEMU's monitor: %w", err)
	}
	c := &Client{
		name:    rand.Text(),
		conn:    raw.(*net.UnixConn),
		Events:  make(chan Event, eventBacklog),
		replies: make(chan reply, 1),
		done:    make(chan struct{}),
	}
	go c.read()
	select {
	case r := <-c.replies:
		if r.Greeting == nil {
			c.Close()
			return nil, fmt.Errorf("connect to QEMU's monitor %s: no QMP greeting", path)
		}
	case <-c.done:
		return nil, fmt.Errorf("connect to QEMU's monitor %s: %w", path, c.err)
	case <-ctx.Done():
		c.Close()
		return nil, fmt.Errorf("connect to QEMU's monitor %s (does another client hold it?): %w", path, ctx.Err())
	}
	if err := c.Execute(ctx, "qmp_capabilities", nil, nil); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// PeerPID returns the ID of the process that created the monitor socket (SO_PEERCRED, unix(7)), or 0 if it is unknown.
func (c *Client) PeerPID() (pid int) {
	raw, err := c.conn.SyscallConn()
	if err != nil {
		return 0
	}
	if err := raw.Control(func(fd uintptr) {
		if peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			pid = int(peer.Pid)
		}
	}); err != nil {
		return 0
	}
	return pid
}

// Gone returns a channel that is closed when the connection has ended.
func (c *Client) Gone() <-chan struct{} { return c.done }

func (c *Client) read() {
	defer close(c.Events)
	defer close(c.done)
	defer c.conn.Close() // so that QEMU does not block writing to an unread socket
	lines := bufio.NewScanner(c.conn)
	lines.Buffer(nil, maxMessage) // most connections carry one short reply
	for lines.Scan() {
		var r reply
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			c.err = fmt.Errorf("QMP: a message that is not JSON: %w", err)
			return
		}
		if r.Name == "" {
			if !c.isDue(r) {
				continue
			}
			select {
			case c.replies <- r:
			default: // drop a duplicate reply
			}
			continue
		}
		r.At = time.Now()
		c.keep(r.Event)
	}
	c.err = ErrClosed
	if err := lines.Err(); err != nil {
		c.err = fmt.Errorf("QMP: read a message: %w", c.gone(err))
	}
}

// isDue reports whether r is QEMU's greeting or the reply to the pending command. Other replies must be ignored: if an
// earlier client disconnected during a slow command, QEMU sends that command's reply to this connection. A reply
// without an ID refers to a command that QEMU could not parse, and counts as the pending command's reply.
func (c *Client) isDue(r reply) bool {
	due := c.awaited.Load()
	return r.Greeting != nil || due != nil && (r.ID == "" || r.ID == *due)
}

func (c *Client) keep(e Event) {
	for {
		select {
		case c.Events <- e:
			return
		default:
		}
		select {
		case <-c.Events:
		default:
		}
	}
}

// Execute runs a command and decodes its return value into result, unless result is nil. If ctx ends first, Execute
// closes the connection, because the late reply could be mistaken for the reply to the next command.
func (c *Client) Execute(ctx context.Context, command string, arguments, result any) error {
	return c.execute(ctx, command, arguments, result, -1)
}

// SendFD passes a file descriptor to QEMU, which stores it under the given name.
func (c *Client) SendFD(ctx context.Context, name string, fd int) error {
	return c.execute(ctx, "getfd", map[string]string{"fdname": name}, nil, fd)
}

// AddFD passes a file descriptor to QEMU, and returns the ID of its new set. QEMU can open it as /dev/fdset/ID.
func (c *Client) AddFD(ctx context.Context, fd int) (int, error) {
	var added struct {
		Set int `json:"fdset-id"`
	}
	err := c.execute(ctx, "add-fd", nil, &added, fd)
	return added.Set, err
}

func (c *Client) execute(ctx context.Context, command string, arguments, result any, fd int) error {
	request := map[string]any{"execute": command}
	if arguments != nil {
		request["arguments"] = arguments
	}
	c.command.Lock()
	defer c.command.Unlock()
	c.count++
	id := fmt.Sprintf("%s-%d", c.name, c.count)
	request["id"] = id
	b, err := json.Marshal(request)
	if err != nil {
		return fmt.Errorf("QMP %s: %w", command, err)
	}
	c.awaited.Store(&id)
	defer c.awaited.Store(nil)
	var rights []byte
	if fd >= 0 {
		rights = unix.UnixRights(fd)
	}
	deadline, _ := ctx.Deadline() // without a deadline this is the zero time, which sets none
	if err := c.conn.SetWriteDeadline(deadline); err != nil {
		return fmt.Errorf("QMP %s: %w", command, c.gone(err))
	}
	b = append(b, '\n')
	n, _, err := c.conn.WriteMsgUnix(b, rights, nil)
	if err == nil && n < len(b) { // a full socket buffer causes a short write
		_, err = c.conn.Write(b[n:])
	}
	if err != nil {
		c.Close() // half a command may have been written
		return fmt.Errorf("QMP %s: %w", command, c.gone(err))
	}
	select {
	case r := <-c.replies:
		return r.into(command, result)
	case <-c.done:
		select {
		case r := <-c.replies: // QEMU replied before it closed the connection
			return r.into(command, result)
		default:
		}
		return fmt.Errorf("QMP %s: %w", command, c.err)
	case <-ctx.Done():
		c.Close()
		return fmt.Errorf("QMP %s: no answer: %w", command, ctx.Err())
	}
}

// gone returns ErrClosed if err only means that the connection is closed, and err otherwise.
func (c *Client) gone(err error) error {
	if errors.Is(err, net.ErrClosed) || errors.Is(err, unix.EPIPE) || errors.Is(err, unix.ECONNRESET) {
		return ErrClosed
	}
	return err
}

func (r reply) into(command string, result any) error {
	if r.Error != nil {
		r.Error.Command = command
		return r.Error
	}
	if result == nil {
		return nil
	}
	if err := json.Unmarshal(r.Return, result); err != nil {
		return fmt.Errorf("QMP %s: unexpected answer: %w", command, err)
	}
	return nil
}

// Close ends the connection. The guest is not touched.
func (c *Client) Close() error { return c.conn.Close() }
