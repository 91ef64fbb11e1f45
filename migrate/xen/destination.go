package xen

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"bumpless/migrate/memory"
	"bumpless/migrate/move"
	"bumpless/migrate/stream"
	"bumpless/migrate/timeout"
)

// Destination is an xl that takes a guest in. It destroys the guest if it is not told to run it,
// also where this process ends.
type Destination struct {
	noDisks
	identity Identity
	xl       *xl
	in, out  *os.File // the stream, and what xl answers
	ran      bool
}

var _ move.Destination = (*Destination)(nil)

// NewDestination of a guest, with the names that it has here. Prepare starts xl.
func NewDestination(i Identity) *Destination { return &Destination{identity: i} }

// Prepare starts xl. All pages go through its stream.
func (d *Destination) Prepare(ctx context.Context) (move.Sink, *memory.RAM, error) {
	theirIn, in, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	defer theirIn.Close()
	out, theirOut, err := os.Pipe()
	if err != nil {
		in.Close()
		return nil, nil, err
	}
	defer theirOut.Close()
	d.in, d.out = in, out
	// Before it destroys a guest that is not to run, xl reports that to its standard output, and leaves
	// the guest there, paused, if nobody can read it. It is a reader itself, also when this process dies.
	reader, err := os.Open(fmt.Sprintf("/proc/self/fd/%d", theirOut.Fd()))
	if err != nil {
		return nil, nil, fmt.Errorf("make a pipe for xl: %w", err)
	}
	defer reader.Close()
	// An xl that does not read must not keep an abandoned move waiting.
	context.AfterFunc(ctx, func() { _ = in.SetWriteDeadline(time.Now()) }) // closed is as good
	if d.xl, err = startXL(func(c *exec.Cmd) { c.Stdin, c.Stdout, c.ExtraFiles = theirIn, theirOut, []*os.File{reader} }, "migrate-receive", "-e"); err != nil {
		return nil, nil, err
	}
	return newSink(in, d.identity), nil, d.expect(ctx, banner, "it was to receive the guest")
}

// expect a message of xl.
func (d *Destination) expect(ctx context.Context, want, doing string) error {
	if err := d.out.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = d.out.SetReadDeadline(time.Now()) })
	defer stop()
	b := make([]byte, len(want))
	_, err := io.ReadFull(d.out, b)
	switch {
	case err != nil && ctx.Err() != nil:
		return timeout.Error(ctx, "xl was busy: "+doing)
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return d.xl.ended(doing)
	case err != nil:
		return err
	case string(b) != want:
		return fmt.Errorf("xl said %q while %s, want %q", b, doing, want)
	}
	return nil
}

// Gone is closed when xl has ended.
func (d *Destination) Gone() <-chan struct{} {
	if d.xl == nil {
		return nil
	}
	return d.xl.gone
}

// Admit every guest: xl makes its memory as the stream says, and ends if it cannot.
func (d *Destination) Admit([]stream.Block) error { return nil }

// Loaded waits for xl to have loaded the guest.
func (d *Destination) Loaded(ctx context.Context) error {
	return d.expect(ctx, readyText, "it was loading the guest")
}

// Run the guest.
func (d *Destination) Run(ctx context.Context) error {
	if err := d.in.SetWriteDeadline(time.Now().Add(EndWait)); err != nil { // the move's was another one
		return err
	}
	d.ran = true // as far as xl can tell
	if _, err := io.WriteString(d.in, goText); err != nil {
		return fmt.Errorf("tell xl to run the guest: %w", err)
	}
	return d.expect(ctx, report+"\x00", "it was to run the guest")
}

// Announce has nothing to do: the guest's own network driver does, when it is resumed.
func (d *Destination) Announce(context.Context) error { return nil }

// Close xl's pipes. It destroys a guest that was not to run, which is waited for.
func (d *Destination) Close() {
	if d.in == nil {
		return
	}
	d.in.Close()
	d.out.Close()
	if d.xl == nil || d.ran {
		return
	}
	select {
	case <-d.xl.gone:
	case <-time.After(EndWait):
	}
}
