// Package qga is a client of QEMU's guest agent (docs/interop/qemu-ga.rst): a program in the
// guest that answers at a virtio-serial port.
//
// Nobody tells whether a guest has the program: a port without one takes everything and answers
// nothing. So each call has a limit in time.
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
	"time"
)

// Bounds of an answer: the guest is not trusted.
const (
	maxAnswer = 64 << 10
	maxSkip   = 1 << 20 // of what an earlier connection had asked
)

// delimiter begins the answer to guest-sync-delimited, and makes the agent forget half a command.
const delimiter = 0xff

// Client is one connection. QEMU has one client at a time: others wait.
type Client struct {
	conn net.Conn
	in   *bufio.Reader
}

// Error is the agent's answer that it will not do something.
type Error struct {
	Class string `json:"class"`
	Desc  string `json:"desc"`
}

func (e *Error) Error() string { return e.Desc }

// Dial connects to the port's socket and finds the agent, within ctx.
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

// Close ends the connection, and nothing in the guest.
func (c *Client) Close() error { return c.conn.Close() }

// Sync skips all answers to what was asked before, also over other connections.
func (c *Client) Sync(ctx context.Context) error {
	id := rand.Int64N(1 << 53)
	if err := c.send(ctx, "guest-sync-delimited", map[string]int64{"id": id}); err != nil {
		return err
	}
	for skipped := 0; ; {
		b, err := c.in.ReadSlice(delimiter)
		if skipped += len(b); skipped > maxSkip {
			return errors.New("the guest agent talks without an end")
		}
		if errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		if err != nil {
			return c.silent(ctx, err)
		}
		line, err := c.in.ReadSlice('\n')
		if err != nil {
			return c.silent(ctx, err)
		}
		var answered int64
		if parse(line, &answered) == nil && answered == id {
			return nil
		}
	}
}

// Call a command; a non-nil result gets its return value. After an error that is no *Error, Sync
// has to come before the next call.
func (c *Client) Call(ctx context.Context, command string, arguments, result any) error {
	if err := c.send(ctx, command, arguments); err != nil {
		return err
	}
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return fmt.Errorf("%s: %w", command, c.silent(ctx, err))
	}
	if err := parse(line, result); err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	return nil
}

// Send a command whose answer the next Sync skips.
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
	deadline, _ := ctx.Deadline() // none: the zero time, which is no deadline either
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

// silent is an error in the operator's terms.
func (c *Client) silent(ctx context.Context, err error) error {
	var timeout net.Error
	if ctx.Err() != nil || errors.As(err, &timeout) && timeout.Timeout() {
		return errors.New("no guest agent answers in time")
	}
	return err
}

// parse one answer.
func parse(line []byte, result any) error {
	var answer struct {
		Return json.RawMessage `json:"return"`
		Error  *Error          `json:"error"`
	}
	if err := json.Unmarshal(bytes.TrimSpace(line), &answer); err != nil {
		return fmt.Errorf("an answer that is not understood: %w", err)
	}
	if answer.Error != nil {
		return answer.Error
	}
	if result == nil {
		return nil
	}
	if err := json.Unmarshal(answer.Return, result); err != nil {
		return fmt.Errorf("an answer that is not understood: %w", err)
	}
	return nil
}

// Offset of the guest's clock from this host's, positive when the guest is ahead, and how wrong
// the figure may be: half of the time that the question took.
func (c *Client) Offset(ctx context.Context) (offset, uncertain time.Duration, err error) {
	var ns int64
	asked := time.Now()
	if err := c.Call(ctx, "guest-get-time", nil, &ns); err != nil {
		return 0, 0, err
	}
	half := time.Since(asked) / 2
	return time.Duration(ns - asked.Add(half).UnixNano()), half, nil
}

// SetClock of the guest to this host's.
func (c *Client) SetClock(ctx context.Context) error {
	return c.Call(ctx, "guest-set-time", map[string]int64{"time": time.Now().UnixNano()}, nil)
}
