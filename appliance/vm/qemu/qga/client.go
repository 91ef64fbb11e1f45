// Package qga is a client for the QEMU guest agent (docs/interop/qemu-ga.rst), a program in the guest that answers
// commands on a virtio-serial port.
//
// The host cannot detect whether the agent is installed. Without an agent, the port accepts all input and never
// answers. Every call therefore needs a deadline.
package qga

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"time"
	"unicode"
)

// Size limits for the agent's replies, in bytes. The guest is not trusted.
const (
	maxAnswer = 64 << 10
	maxSkip   = 1 << 20 // stale replies to an earlier connection that Sync may discard
)

// maxStale is the number of stale replies that Sync may discard. Each failed Sync leaves one.
const maxStale = 4096

// delimiter is the byte that precedes the guest agent's reply to the command guest-sync-delimited. Sending this byte
// makes the agent discard a partly received command.
const delimiter = 0xff

// Client is a connection to a guest agent. QEMU serves one client at a time, and other clients wait.
type Client struct {
	conn net.Conn
	in   *bufio.Reader
}

// Error is an error reply from the guest agent.
type Error struct {
	Class string `json:"class"`
	Desc  string `json:"desc"`
}

// Error returns the start of the agent's text, without control characters. The text reaches logs and terminals.
func (e *Error) Error() string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, fmt.Sprintf("%.200s", e.Desc))
}

// Dial connects to the agent port's unix socket and synchronizes with the agent, within the deadline of ctx.
func Dial(ctx context.Context, socket string) (*Client, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, fmt.Errorf("reach the guest agent: %w", err)
	}
	c := connected(conn)
	if err := c.Sync(ctx); err != nil {
		conn.Close()
		return nil, fmt.Errorf("reach the guest agent: %w", err)
	}
	return c, nil
}

func connected(conn net.Conn) *Client {
	return &Client{conn: conn, in: bufio.NewReaderSize(conn, maxAnswer)}
}

// Close closes the connection. It has no effect inside the guest.
func (c *Client) Close() error { return c.conn.Close() }

// Sync discards the replies to all earlier commands, including commands sent over other connections.
func (c *Client) Sync(ctx context.Context) error {
	id := rand.Int64N(1 << 53)
	if err := c.send(ctx, "guest-sync-delimited", map[string]int64{"id": id}); err != nil {
		return err
	}
	for skipped, reads := 0, 0; ; reads++ {
		b, err := c.in.ReadSlice(delimiter)
		if skipped += len(b); skipped > maxSkip || reads > maxStale {
			return errors.New("the guest agent sent too much unexpected data")
		}
		if errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		if err != nil {
			return c.timeoutError(ctx, err)
		}
		line, err := c.in.ReadSlice('\n')
		if err != nil {
			return c.timeoutError(ctx, err)
		}
		skipped += len(line)
		var answered int64
		if parse(line, &answered) == nil && answered == id {
			return nil
		}
	}
}

// Call executes a command and decodes its return value into result, unless result is nil. After any error other
// than *Error, call Sync before the next Call.
func (c *Client) Call(ctx context.Context, command string, arguments, result any) error {
	if err := c.send(ctx, command, arguments); err != nil {
		return err
	}
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return fmt.Errorf("%s: %w", command, c.timeoutError(ctx, err))
	}
	if err := parse(line, result); err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	return nil
}

// Send sends a command without waiting for the reply. The next Sync discards the reply.
func (c *Client) Send(ctx context.Context, command string) error { return c.send(ctx, command, nil) }

func (c *Client) send(ctx context.Context, command string, arguments any) error {
	request := map[string]any{"execute": command}
	if arguments != nil {
		request["arguments"] = arguments
	}
	b, err := json.Marshal(request)
	if err != nil {
		return err
	}
	deadline, _ := ctx.Deadline() // without a deadline this is the zero time, which disables the timeout
	if err := c.conn.SetDeadline(deadline); err != nil {
		return err
	}
	if command == "guest-sync-delimited" {
		b = append([]byte{delimiter}, b...)
	}
	if _, err := c.conn.Write(append(b, '\n')); err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	return nil
}

// timeoutError replaces a timeout error with a message that an operator understands.
func (c *Client) timeoutError(ctx context.Context, err error) error {
	var timeout net.Error
	if ctx.Err() != nil || errors.As(err, &timeout) && timeout.Timeout() {
		return errors.New("no guest agent answers in time")
	}
	return err
}

// parse decodes one reply into result, or returns the agent's error.
func parse(line []byte, result any) error {
	var answer struct {
		Return json.RawMessage `json:"return"`
		Error  *Error          `json:"error"`
	}
	if err := json.Unmarshal(bytes.TrimSpace(line), &answer); err != nil {
		return fmt.Errorf("invalid reply from the guest agent: %w", err)
	}
	if answer.Error != nil {
		return answer.Error
	}
	if result == nil {
		return nil
	}
	if err := json.Unmarshal(answer.Return, result); err != nil {
		return fmt.Errorf("invalid reply from the guest agent: %w", err)
	}
	return nil
}

// Offset returns the offset of the guest's clock from this host's clock, which is positive if the guest is ahead.
// The uncertainty is half of the query's round-trip time.
func (c *Client) Offset(ctx context.Context) (offset, uncertain time.Duration, err error) {
	var ns int64
	asked := time.Now()
	if err := c.Call(ctx, "guest-get-time", nil, &ns); err != nil {
		return 0, 0, err
	}
	half := time.Since(asked) / 2
	return time.Duration(ns - asked.Add(half).UnixNano()), half, nil
}

// SetClock sets the guest's clock to this host's time.
func (c *Client) SetClock(ctx context.Context) error {
	return c.Call(ctx, "guest-set-time", map[string]int64{"time": time.Now().UnixNano()}, nil)
}
