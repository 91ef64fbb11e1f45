package relay

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/migrate/stream"
)

// carrier is the stream to the peer relay, reduced to the methods of trunk.Stream that a mover uses.
type carrier interface {
	Send(piece []byte) error
	CopyFrom(io.Reader) error
	Repeat(done <-chan struct{})
	Reset(why error)
	Err() error
	Content() int64
	InFlight() int64
	RoundTrip() time.Duration
}

// mover optimizes and forwards one QEMU migration stream from the source. run parses the stream. A second goroutine
// sends the pages, and a third decides when the guest may be stopped.
type mover struct {
	o     *settings
	c     carrier
	m     *entry
	sw    *switchover
	store *pageStore
	out   *encoder

	passes atomic.Int64 // completed passes over the guest's memory
	dirty  atomic.Int64 // page bytes in the last pass over guest memory, an estimate for the next pass
	read   int64        // page bytes in the current pass
	// drained is true if almost everything that was read from the source has been sent to the peer relay.
	drained       atomic.Bool
	last          int64     // pageID of the last page read, or -1
	began         time.Time // start of the current pass
	pages         int       // number of pages in the current RAM section so far
	hasReturnPath bool      // the source's QEMU has opened a channel for the destination's replies
}

// readAhead is the read buffer for the source's stream, in bytes. Data in it when the guest stops add to the downtime.
const readAhead = 256 << 10

func newMover(o *settings, c carrier, m *entry, sw *switchover) *mover {
	return &mover{
		o:     o,
		c:     c,
		m:     m,
		sw:    sw,
		store: newPageStore(o.pages),
		out:   newEncoder(c.Send),
		last:  -1,
		began: time.Now(),
	}
}

// run forwards the source's stream until it ends or an error occurs.
func (v *mover) run(in io.Reader) error {
	v.sw.follow()
	done := make(chan struct{})
	var others sync.WaitGroup
	others.Go(v.sendPages)
	others.Go(func() { v.monitor(done) })
	defer others.Wait()
	defer v.store.close()
	defer close(done)
	r := stream.NewReader(in, readAhead)
	r.TakeDeltas()
	r.TakeBitmaps()
	for {
		item, err := r.Next()
		if err != nil {
			return v.asBytes(r, err)
		}
		switch item.Kind {
		case stream.Page:
			err = v.page(r, item)
		case stream.SectionEnd:
			if item.Last {
				return v.deviceState(r)
			}
			v.sectionEnd()
		default:
			err = v.inOrder(item)
		}
		if err != nil {
			return err
		}
	}
}

// inOrder sends all queued pages and then forwards the item, so that it keeps its position in the stream.
func (v *mover) inOrder(item stream.Item) error {
	if item.Kind == stream.Command {
		switch item.Number {
		case stream.CommandOpenReturnPath:
			v.hasReturnPath = true
		case stream.CommandSwitchoverStart:
			v.stopped()
		}
	}
	if item.Kind == stream.RAMStart {
		v.m.ram(item.Blocks)
	}
	v.store.flush()
	return v.out.raw(item)
}

// stopped records that the source has stopped its guest.
func (v *mover) stopped() {
	if !v.hasReturnPath && v.sw.oneWay() {
		v.m.change(func(m *Migration) { m.Note = noLimit })
	}
	if v.sw.stop(v.c.Reset) {
		v.o.Log.Debug("the guest is stopped", "waiting", v.store.content(), "in_flight", v.c.InFlight())
		v.m.change(func(m *Migration) { m.State = Stopped })
	}
}

// noLimit is the note for a migration on which --max-stop cannot be enforced.
const noLimit = "--max-stop was not enforced: the source uses no return path (as on Proxmox), " +
	"so it may give up the guest before the destination has loaded it"

func (v *mover) page(r *stream.Reader, item stream.Item) error {
	if _, last, _ := r.Place(); last {
		v.stopped() // before QEMU 10.0, the final RAM section is the only sign that the guest has stopped
	}
	at := newPageID(item.Block, item.Offset)
	if int64(at) <= v.last {
		v.endPass()
	}
	v.last = int64(at)
	v.pages++
	if !item.Zero {
		v.read += stream.PageSize
	}
	if item.Delta != nil {
		return v.delta(at, item.Delta)
	}
	if !v.store.put(at, item.Data) {
		return v.c.Err()
	}
	return nil
}

// delta handles a page that the source's QEMU has encoded as a difference from its previous content. If the relay has
// that content, it applies the difference and queues the page. Otherwise it forwards the difference.
func (v *mover) delta(at pageID, delta []byte) error {
	content, known, err := v.store.known(at, delta)
	if err == nil && !known {
		v.store.flush() // the page may be in the middle of being sent, so wait and try again
		content, known, err = v.store.known(at, delta)
	}
	if err == nil && known {
		if !v.store.put(at, content) {
			return v.c.Err()
		}
		return nil
	}
	v.store.flush()
	return v.out.delta(at, delta)
}

// minPassTime is the minimum duration of one of QEMU's passes over guest memory while the relay keeps QEMU from
// stopping the guest. Without it, QEMU would scan for dirty pages continuously, which slows the guest down.
const minPassTime = 30 * time.Millisecond

// endPass is called at the end of each of QEMU's passes over the guest's memory. While the relay keeps QEMU from
// stopping the guest, it waits until the pages of that pass have crossed the link. A page that the guest rewrites
// several times during the wait is then read only once.
func (v *mover) endPass() {
	v.dirty.Store(v.read)
	v.read = 0
	v.passes.Add(1)
	v.drained.Store(false)
	for v.sw.holds() && (time.Since(v.began) < minPassTime || !v.drained.Load()) && v.c.Err() == nil {
		v.sw.sleepWhileHeld(minPassTime / 6)
	}
	v.began = time.Now()
}

// sectionEnd handles the end of a RAM section in QEMU's migration stream. A section without pages counts as a pass over
// guest memory that found no dirty page.
func (v *mover) sectionEnd() {
	if v.pages == 0 {
		v.dirty.Store(v.read)
		v.read = 0
		v.passes.Add(1)
		v.sw.sleepWhileHeld(minPassTime / 20)
	}
	v.pages = 0
}

// sendPages sends queued pages until the store is closed.
func (v *mover) sendPages() {
	for v.store.await() {
		for {
			at, data, base, ok := v.store.next()
			if !ok {
				break
			}
			err := v.out.page(at, data, base)
			v.store.sent(at, data, base)
			if err != nil {
				v.store.close()
				return
			}
		}
		if v.out.finishBatch() != nil {
			v.store.close()
			return
		}
	}
}

// monitorInterval is how often the mover measures the link's speed and decides whether the guest may be stopped.
const monitorInterval = 20 * time.Millisecond

// linkTime limits the page queue to what the link can send in this time. It applies while QEMU is free to stop the
// guest. QEMU assumes that the link is as fast as the relay reads, so with a longer queue it would stop the guest while
// much is left to send.
const linkTime = 25 * time.Millisecond

// aheadTime limits the page queue to what the link can send in this time. It applies while the relay keeps QEMU from
// stopping the guest. A longer queue needs more memory, and its pages are more likely to be rewritten before they are
// sent.
const (
	aheadTime  = 200 * time.Millisecond
	leastAhead = 4 << 20 // smallest limit for the page queue, in bytes
)

// busyFrom is the number of queued and in-flight bytes above which the link counts as busy.
const busyFrom = 1 << 20

func (v *mover) monitor(done <-chan struct{}) {
	began := time.Now()
	var speed rate
	rule := release{target: stopTarget(v.o.MaxStop)}
	ticker := time.NewTicker(monitorInterval)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return
		case <-ticker.C:
		}
		now, waiting, inFlight, dirty := time.Since(began), v.store.content(), v.c.InFlight(), v.dirty.Load()
		speed.sample(now, v.c.Content()-inFlight, waiting+inFlight > busyFrom)
		pause := max(0, speed.takes(waiting+inFlight+dirty)-v.c.RoundTrip())
		v.m.change(func(m *Migration) {
			m.Passes, m.RateBytesPerS, m.WaitingBytes, m.PauseMs =
				v.passes.Load(), int64(speed.perS), waiting, float64(pause.Microseconds())/1e3
		})
		if !v.sw.holds() {
			if !v.sw.agreed() {
				v.store.setLimit(int64(speed.perS * linkTime.Seconds()))
			}
			continue
		}
		v.store.setLimit(max(leastAhead, int64(speed.perS*aheadTime.Seconds())))
		v.drained.Store(speed.takes(waiting+inFlight)-v.c.RoundTrip() <= negligiblePause)
		if v.passes.Load() > 0 && rule.ready(now, pause) {
			v.o.Log.Debug("the guest may be stopped now", "passes", v.passes.Load(), "waiting", waiting,
				"in_flight", inFlight, "dirty", dirty, "pause", pause, "bytes_per_s", speed.perS)
			if err := v.sw.release(); err != nil {
				return // the source has gone
			}
		}
	}
}

// stopTarget returns the longest predicted downtime that the relay accepts once waiting no longer improves the
// prediction. limit is the hard limit on the downtime (--max-stop), or 0 for none.
func stopTarget(limit time.Duration) time.Duration {
	if limit == 0 {
		return 150 * time.Millisecond
	}
	return limit / 2
}

// deviceState forwards the part of the stream that follows the guest's memory.
func (v *mover) deviceState(r *stream.Reader) error {
	v.stopped()
	v.store.flush()
	if err := v.out.end(); err != nil {
		return err
	}
	if err := v.out.flush(); err != nil {
		return err
	}
	if err := v.sw.final(); err != nil {
		return err
	}
	v.o.Log.Debug("the guest's memory is sent; device state follows", "in_flight", v.c.InFlight())
	done := make(chan struct{})
	defer close(done)
	go v.c.Repeat(done)
	return v.c.CopyFrom(r.Rest())
}

// asBytes handles the error why from reading the migration stream. If the stream could not be parsed, asBytes forwards
// the rest of it unchanged. If the connection failed, it returns an error.
func (v *mover) asBytes(r *stream.Reader, why error) error {
	var broken *net.OpError
	switch {
	case errors.Is(why, io.ErrUnexpectedEOF):
		return errors.New("the migration stream ended in the middle of the guest's memory")
	case errors.As(why, &broken):
		return broken.Err
	}
	v.m.unknown(why)
	v.store.flush()
	if err := v.sw.unfollow(); err != nil {
		return err
	}
	if err := v.out.resume(r.Place()); err != nil {
		return err
	}
	if err := v.out.flush(); err != nil {
		return err
	}
	return v.c.CopyFrom(r.Rest())
}
