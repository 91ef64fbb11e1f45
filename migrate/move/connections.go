package move

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/link"
	"bumpless/migrate/timeout"
)

// slot is the place of one of the source's connections.
type slot struct {
	conn   link.Conn
	reader *link.Reader
}

func (s slot) taken() bool { return s.reader != nil }

// missing counts the connections that have not come; 1 when nobody knows yet.
func (c *connections) missing() (n int) {
	if c.slots == nil {
		return 1
	}
	for _, s := range c.slots {
		if !s.taken() {
			n++
		}
	}
	return n
}

// send writes a frame over connection 0.
func (c *connections) send(f link.Frame, wait time.Duration) error {
	c.sending.Lock()
	defer c.sending.Unlock()
	conn := c.slots[0].conn
	if err := conn.SetWriteDeadline(time.Now().Add(wait)); err != nil {
		return link.Broken(fmt.Errorf("write %s frame: %w", f.Type, err))
	}
	if err := link.Write(conn, f); err != nil {
		return link.Broken(err)
	}
	return nil
}

// lastFrameWait is for the source to read why the destination has given up: the daemon waits
// for this process's end meanwhile.
const lastFrameWait = 300 * time.Millisecond

// abort tells the source why the destination has given up, if the link still takes anything.
func (c *connections) abort(why error) {
	if len(c.slots) == 0 || !c.slots[0].taken() {
		return
	}
	text, f := why.Error(), link.Frame{Type: link.Abort}
	f.Body = []byte(text[:min(len(text), 1024)])
	if link.IsBroken(why) {
		f.Count = link.LinkBroke
	} else if gatewayapi.IsRefusal(why) {
		f.Count = link.Refusal
	}
	if c.send(f, lastFrameWait) == nil {
		c.slots[0].conn.Linger(lastFrameWait)
	}
}

// barrier counts the connections on which everything has arrived.
func (c *connections) barrier() error {
	c.arriving.Lock()
	defer c.arriving.Unlock()
	c.barriers++
	switch {
	case c.barriers == len(c.slots):
		close(c.all)
	case c.barriers > len(c.slots):
		return errors.New("a second BARRIER frame")
	}
	return nil
}

// awaitAll waits until everything has arrived on all connections.
func (c *connections) awaitAll(ctx context.Context) error {
	select {
	case <-c.all:
	case err := <-c.failed:
		select {
		case <-c.all: // all had arrived before the link broke; the break will count, as in expect
			c.failed <- err
		default:
			return err
		}
	case <-ctx.Done():
		return timeout.Error(ctx, "memory was arriving")
	}
	return nil
}

// expect waits for one kind of frame of connection 0.
func (c *connections) expect(ctx context.Context, want link.Type) (f link.Frame, err error) {
	select {
	case f = <-c.control:
		return f, fromSource(f, want)
	case err := <-c.failed:
		// What came before the connection broke still counts, and so will the
		// break: there is room, since each connection fails once.
		select {
		case f = <-c.control:
			c.failed <- err
			return f, fromSource(f, want)
		default:
		}
		return f, err
	case <-ctx.Done():
		return f, timeout.Error(ctx, "waiting for "+want.String())
	}
}

// fromSource checks a frame that the source has sent.
func fromSource(f link.Frame, want link.Type) error {
	switch f.Type {
	case link.Abort:
		return fmt.Errorf("the source gave up: %s", f.Body)
	case want:
		return nil
	}
	return fmt.Errorf("the source sent %s, not %s", f.Type, want)
}
