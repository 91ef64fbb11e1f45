package move

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/timeout"
)

// slot holds one of the source's connections, once it has been accepted.
type slot struct {
	conn   link.Conn
	reader *link.Reader
}

func (s slot) taken() bool { return s.reader != nil }

// missing returns the number of connections that the source has not opened yet, or 1 if the total is still unknown.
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

// traffic returns the bytes that have crossed the link in both directions.
func (c *connections) traffic() int64 { return c.meter.Sent.Load() + c.meter.Received.Load() }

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

// lastFrameTimeout is how long a failing destination waits for the source to read the ABORT frame that explains the
// failure. It is short because the host's daemon is waiting for this process to exit.
const lastFrameTimeout = 300 * time.Millisecond

// abort sends the source an ABORT frame with the reason, if the link still works.
func (c *connections) abort(reason error) {
	if len(c.slots) == 0 || !c.slots[0].taken() {
		return
	}
	text, f := reason.Error(), link.Frame{Type: link.Abort}
	f.Body = []byte(text[:min(len(text), 1024)])
	if link.IsBroken(reason) {
		f.Count = link.LinkBroke
	} else if migratorapi.IsRefusal(reason) {
		f.Count = link.Refusal
	}
	if c.send(f, lastFrameTimeout) == nil {
		c.slots[0].conn.Linger(lastFrameTimeout)
	}
}

// barrier records that one more connection has delivered its BARRIER frame, which the source sends after the last page.
func (c *connections) barrier() error {
	c.arriving.Lock()
	defer c.arriving.Unlock()
	c.barriers++
	switch {
	case c.barriers == len(c.slots):
		close(c.all)
	case c.barriers > len(c.slots):
		return errors.New("received a second BARRIER frame")
	}
	return nil
}

// awaitAll waits until all pages have arrived, which the source marks with a BARRIER frame on every connection.
func (c *connections) awaitAll(ctx context.Context) error {
	select {
	case <-c.all:
	case err := <-c.failed:
		select {
		case <-c.all: // all pages arrived before the link broke; requeue the error for the next step
			c.failed <- err
		default:
			return err
		}
	case <-ctx.Done():
		return timeout.Error(ctx, "memory was arriving")
	}
	return nil
}

// expect waits for the next control frame on connection 0 and checks that it has the type want.
func (c *connections) expect(ctx context.Context, want link.Type) (f link.Frame, err error) {
	select {
	case f = <-c.control:
		return f, fromSource(f, want)
	case err := <-c.failed:
		// Deliver a frame that arrived before the connection broke, and requeue the error for the next call. The
		// channel has room, because each connection fails only once.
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

// fromSource returns an error unless the source's frame has the type want.
func fromSource(f link.Frame, want link.Type) error {
	switch f.Type {
	case link.Abort:
		return fmt.Errorf("the source gave up: %s", f.Body)
	case want:
		return nil
	}
	return fmt.Errorf("the source sent a %s frame instead of the expected %s frame", f.Type, want)
}
