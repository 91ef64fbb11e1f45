package relay

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"bumpless/migrate/stream"
)

// switchover forwards the destination QEMU's replies (the return path) to the source QEMU, and enforces the limit on
// the guest's downtime. The source stops the guest only after the reply SWITCHOVER_ACK.
//
//	RUNNING  the destination's SWITCHOVER_ACK is held back, so QEMU does not stop the guest
//	AGREED   SWITCHOVER_ACK was passed on, so QEMU may stop the guest at any time
//	STOPPED  SWITCHOVER_START or the final pages have arrived, and the downtime timer runs
//	LOADED   the destination has sent SHUT and has the guest, so a rollback is no longer possible
//
// When the timer expires, the relay resets the source's connection. QEMU then resumes the guest, and libvirt removes
// the destination's instance, which it has not started yet. Without libvirt, the destination starts the guest as soon
// as it has the device state. The limit then applies only until the device state is sent (see final).
//
// A source without a return path, as on Proxmox, gives up the guest once its last byte is in the kernel's buffer. The
// relay cannot observe that moment, so it never rolls such a migration back (see oneWay).
type switchover struct {
	c       *net.TCPConn // to the source
	limit   time.Duration
	managed bool

	mu           sync.Mutex
	parses       bool   // the stream is a QEMU stream that the relay can parse
	buffer       []byte // an incomplete message from the destination's QEMU
	kept         bool   // the destination's SWITCHOVER_ACK arrived before the relay allowed the guest to stop
	released     bool
	free         chan struct{} // closed when released becomes true
	stopped      time.Time
	ended        time.Time // when the destination loaded the guest, or the source was reset
	timer        *time.Timer
	noRollback   bool // a rollback is no longer allowed
	noReturnPath bool // the source's QEMU has opened no channel for the destination's replies
	cut          bool
}

func newSwitchover(c *net.TCPConn, limit time.Duration, managed bool) *switchover {
	return &switchover{c: c, limit: limit, managed: managed, free: make(chan struct{})}
}

// Write processes the data that the destination's QEMU sends back to the source.
func (w *switchover) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cut {
		return 0, errRolledBack
	}
	if !w.parses {
		return w.c.Write(b)
	}
	w.buffer = append(w.buffer, b...)
	for w.parses {
		m, err := stream.ReadReturn(bytes.NewReader(w.buffer))
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return len(b), nil
		}
		if err != nil {
			return len(b), w.passAll()
		}
		w.buffer = w.buffer[4+len(m.Data):]
		if err := w.message(m); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

var errRolledBack = errors.New("the guest's downtime exceeded the limit; the guest keeps running at the source")

// message forwards a message from the destination's QEMU to the source. It holds back SWITCHOVER_ACK, which permits
// stopping the guest, until release has been called. The caller must hold w.mu.
func (w *switchover) message(m stream.ReturnMessage) error {
	switch {
	case m.Type == stream.ReturnSwitchoverAck && !w.released:
		w.kept = true
		return nil
	case m.Type == stream.ReturnShut:
		w.settle()
	}
	return stream.WriteReturn(w.c, m)
}

// settle stops the downtime timer, because the destination has the guest. The caller must hold w.mu.
func (w *switchover) settle() {
	w.noRollback = true
	if w.timer != nil {
		w.timer.Stop()
	}
	if w.ended.IsZero() {
		w.ended = time.Now()
	}
}

// follow starts parsing the messages that the destination's QEMU sends back. None can have been missed, because the
// destination only responds to data from the source, and none have been forwarded yet.
func (w *switchover) follow() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.parses = true
}

// passAll stops parsing the messages that the destination's QEMU sends back, and forwards everything that was held
// back. The caller must hold w.mu.
func (w *switchover) passAll() error {
	w.parses = false
	err := w.agree()
	if err == nil && len(w.buffer) > 0 {
		_, err = w.c.Write(w.buffer)
	}
	w.buffer = nil
	return err
}

// unfollow locks w.mu and calls passAll.
func (w *switchover) unfollow() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.passAll()
}

// holds reports whether the relay is keeping QEMU from stopping the guest, by holding back the destination's
// SWITCHOVER_ACK message.
func (w *switchover) holds() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.kept && !w.released
}

// sleepWhileHeld sleeps for up to d, but only while the relay is keeping QEMU from stopping the guest.
func (w *switchover) sleepWhileHeld(d time.Duration) {
	if d <= 0 || !w.holds() {
		return
	}
	select {
	case <-w.free:
	case <-time.After(d):
	}
}

// agreed reports whether the relay has let QEMU stop the guest, by forwarding the SWITCHOVER_ACK message that it had
// held back.
func (w *switchover) agreed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.kept && w.released
}

// release lets QEMU stop the guest.
func (w *switchover) release() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.agree()
}

func (w *switchover) agree() error {
	if w.released {
		return nil
	}
	w.released = true
	close(w.free)
	if !w.kept {
		return nil
	}
	return stream.WriteReturn(w.c, stream.ReturnMessage{Type: stream.ReturnSwitchoverAck})
}

// stop records that the guest has stopped, and starts the downtime timer. It returns false if it was called before.
func (w *switchover) stop(rollBack func(error)) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stopped.IsZero() {
		return false
	}
	w.stopped = time.Now()
	if w.limit > 0 && !w.noRollback {
		w.timer = time.AfterFunc(w.limit-startsLate, func() { w.rollBack(rollBack) })
	}
	return true
}

// oneWay records that the source's QEMU does not wait for replies from the destination, so that a rollback is never
// safe. It reports whether a downtime limit is configured, which then cannot be enforced.
func (w *switchover) oneWay() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.noReturnPath, w.noRollback = true, true
	return w.limit > 0
}

// closed records that the destination has closed its connection cleanly. If the migration has no channel for replies
// (return path), this is the only sign that the destination has loaded the guest.
func (w *switchover) closed() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.noReturnPath && !w.stopped.IsZero() {
		w.settle()
	}
}

// startsLate is the delay from the guest's stop until the stream shows it. Measured values were 10 to 20 ms.
const startsLate = 15 * time.Millisecond

// final must be called before the guest's device state is sent. Unless libvirt manages the migration, the destination
// starts the guest as soon as it has that state, so final forbids any later rollback.
func (w *switchover) final() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cut {
		return errRolledBack
	}
	w.noRollback = w.noRollback || !w.managed
	return nil
}

func (w *switchover) rollBack(done func(error)) {
	w.mu.Lock()
	if w.cut || w.noRollback {
		w.mu.Unlock()
		return
	}
	w.cut, w.ended = true, time.Now()
	w.mu.Unlock()
	done(fmt.Errorf("%w (%v)", errRolledBack, w.limit)) // before the reset, so that this error is reported as the cause
	reset(w.c)
}

// downtime returns how long the guest was stopped, as seen by the relay. ok is false if the stop has not ended.
func (w *switchover) downtime() (d time.Duration, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped.IsZero() || w.ended.IsZero() {
		return 0, false
	}
	return w.ended.Sub(w.stopped) + startsLate, true
}

// reset closes a connection with a TCP RST, so that the other end sees an error instead of EOF.
func reset(c *net.TCPConn) {
	_ = c.SetLinger(0)
	_ = c.Close() // it may be closed already
}
