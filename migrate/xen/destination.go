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

// Destination receives a guest with `xl migrate-receive`. Unless Run is called, xl destroys the received instance, even
// if this process dies.
type Destination struct {
	identity Identity
	xl       *xl
	in, out  *os.File // xl's standard input (the stream) and standard output (its replies)
	ran      bool
}

var _ move.Destination = (*Destination)(nil)

// NewDestination returns a Destination that gives the guest the names in i. Prepare starts xl.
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
	// xl writes a status report to its standard output before it destroys the guest of a cancelled move. If that pipe
	// has no reader, the write fails and xl leaves the paused guest behind. So let xl inherit a read end of the pipe,
	// which stays open even if this process dies.
	reader, err := os.Open(fmt.Sprintf("/proc/self/fd/%d", theirOut.Fd()))
	if err != nil {
		return nil, nil, fmt.Errorf("make a pipe for xl: %w", err)
	}
	defer reader.Close()
	// Unblock writes when the move is cancelled, in case xl has stopped reading.
	context.AfterFunc(ctx, func() { _ = in.SetWriteDeadline(time.Now()) }) // fails only if the pipe is closed
	if d.xl, err = startXL(func(c *exec.Cmd) {
		c.Stdin, c.Stdout, c.ExtraFiles = theirIn, theirOut, []*os.File{reader}
	}, "migrate-receive", "-e"); err != nil {
		return nil, nil, err
	}
	return newSink(in, d.identity), nil, d.expect(ctx, banner, "it was to receive the guest")
}

// expect reads the message want from xl. doing describes the current step for error messages.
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
		return fmt.Errorf("xl sent %q while %s, want %q", b, doing, want)
	}
	return nil
}

// Gone returns a channel that is closed when xl exits.
func (d *Destination) Gone() <-chan struct{} {
	if d.xl == nil {
		return nil
	}
	return d.xl.gone
}

// Admit accepts every guest. xl allocates the memory that the stream specifies, and exits if that fails.
func (d *Destination) Admit([]stream.Block) error { return nil }

// Loaded waits until xl has loaded the guest.
func (d *Destination) Loaded(ctx context.Context) error {
	return d.expect(ctx, readyText, "it was loading the guest")
}

// Run makes xl start the guest, and waits for its confirmation.
func (d *Destination) Run(ctx context.Context) error {
	if err := d.in.SetWriteDeadline(time.Now().Add(EndTimeout)); err != nil { // replace any deadline from cancelling the move
		return err
	}
	d.ran = true // from here on, xl may start the guest
	if _, err := io.WriteString(d.in, goText); err != nil {
		return fmt.Errorf("ask xl to run the guest: %w", err)
	}
	return d.expect(ctx, report+"\x00", "it was to run the guest")
}

// Announce does nothing, because the guest's own network driver announces its address when it resumes.
func (d *Destination) Announce(context.Context) error { return nil }

// Close closes xl's pipes. If Run was not called, it waits until xl has destroyed the received instance.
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
	case <-time.After(EndTimeout):
	}
}
