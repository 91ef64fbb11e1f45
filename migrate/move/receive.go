package move

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/stream"
)

var errOver = errors.New("the move is over")

// receive processes the frames of one connection and reports the error that ends it.
func (d *destination) receive(r *link.Reader, number int) {
	d.source.failed <- fmt.Errorf("connection %d: %w", number, d.receiveAll(r, number))
}

// receiveAll processes frames until the connection ends or a frame is invalid.
func (d *destination) receiveAll(r *link.Reader, number int) error {
	decompressor, err := link.NewDecompressor()
	if err != nil {
		return err
	}
	var pages []link.Page
	taker := d.memory.NewConnection(d.source.kept)
	answering := make(chan struct{}, 1) // full while a PING frame from the source is being answered
	for {
		f, err := r.Read()
		if err != nil {
			return link.Broken(err)
		}
		switch f.Type {
		case link.Pages:
			select {
			case <-d.started: // wait for the list of RAM blocks, which arrives on connection 0
			case <-d.over:
				return errOver
			}
			var body []byte
			if body, err = decompressor.Open(f); err != nil {
				return err
			}
			if pages, err = link.ReadPages(body, int(f.Count), pages); err != nil {
				return err
			}
			err = taker.Write(pages)
		case link.Barrier:
			err = d.source.barrier()
		case link.Ping:
			err = d.pong(f, answering)
		case link.Config, link.Command:
			err = d.memory.PassOn(f.Body)
		case link.RAMStart:
			err = d.start(f)
		case link.Padding:
		case link.Move:
			err = d.wake()
		case link.Tail, link.Digest, link.Commit, link.Abort:
			if f.Type != link.Abort && d.life.rests() {
				return fmt.Errorf("received a %s frame from a standby whose move has not begun", f.Type)
			}
			if number != 0 {
				return fmt.Errorf("received a %s frame on a connection other than the first, "+
					"which carries all control frames", f.Type)
			}
			var body []byte
			if body, err = decompressor.Open(f); err != nil {
				return err
			}
			f.Body = append([]byte(nil), body...)
			select {
			case d.source.control <- f:
			default:
				return fmt.Errorf("received a %s frame: more frames than the protocol allows", f.Type)
			}
		default:
			return fmt.Errorf("received an unexpected %s frame", f.Type)
		}
		if err != nil {
			return err
		}
	}
}

// start handles the RAM START frame, which lists the names and sizes of the guest's RAM blocks.
func (d *destination) start(f link.Frame) error {
	err := d.memory.Start(f.Body, func(blocks []stream.Block) error {
		var ram uint64
		for _, b := range blocks {
			ram += b.Size
		}
		if err := migratorapi.CheckRAM(ram, d.cfg.RAMBytes); err != nil {
			return err
		}
		return d.guest.Admit(blocks)
	})
	if err == nil {
		close(d.started)
	}
	return err
}

// pong answers the source's PING frame once QEMU has read all data that arrived before the PING. Only one PING is
// handled at a time, so a peer that floods the connection with them is blocked and consumes no memory.
func (d *destination) pong(f link.Frame, answering chan struct{}) error {
	if len(f.Body) != 8 {
		return fmt.Errorf("received a PING frame of %d bytes, want 8", len(f.Body))
	}
	select {
	case answering <- struct{}{}:
	case <-d.over:
		return errOver
	}
	if err := d.memory.Flush(); err != nil {
		return err
	}
	if d.sink.Untaken() == 0 {
		defer func() { <-answering }()
		return d.source.send(link.Frame{Type: link.Pong, Body: f.Body}, link.WriteTimeout)
	}
	f.Body = bytes.Clone(f.Body)
	go func() {
		defer func() { <-answering }()
		d.pongLater(f)
	}()
	return nil
}

// untakenPoll is the interval for checking whether the destination's QEMU has read all data written to it.
const untakenPoll = time.Millisecond

// pongLater answers the source's PING frame once QEMU has read all data written to it. It runs in its own goroutine, so
// that further frames can be received in the meantime.
func (d *destination) pongLater(f link.Frame) {
	ticker := time.NewTicker(untakenPoll)
	defer ticker.Stop()
	for d.sink.Untaken() > 0 {
		select {
		case <-ticker.C:
		case <-d.over:
			return
		}
	}
	// If the link is broken, the connection's receiver reports the error.
	_ = d.source.send(link.Frame{Type: link.Pong, Body: f.Body}, link.WriteTimeout)
}
