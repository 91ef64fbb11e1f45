package move

import (
	"context"

	"bumpless/migrate/memory"
	"bumpless/migrate/receive"
	"bumpless/migrate/stream"
)

// Source is the interface to the hypervisor that runs the guest. A move calls the methods from top to bottom.
type Source interface {
	// Check connects to the hypervisor. It returns an error if the guest is not running or is already migrating.
	Check(ctx context.Context) error
	// Memory returns a scanner of the guest's memory file, or nil if page contents are available only from the stream.
	// started is a scanner that was started before the move, or nil.
	Memory(started *memory.Scanner) (*memory.Scanner, error)
	// Configure sets the hypervisor's migration parameters. If waits is true, the hypervisor must wait after the guest
	// has stopped, and give up the disks and send the device state only after ReleaseDisks has been called.
	Configure(ctx context.Context, waits bool) error
	// Begin starts the hypervisor's migration and returns its stream. The stream carries several rounds (passes) of
	// modified memory pages, followed by the state of the guest's devices.
	Begin(ctx context.Context) (Stream, error)
	// Running returns an error if the guest has been paused. It is called only if the hypervisor waits.
	Running(ctx context.Context) error

	// Pause stops the guest, which begins the downtime. The guest stays stopped until Resume is called, or until this
	// process exits without having called Yield. Some hypervisors stop the guest themselves once their last pass over
	// memory has been read (stream.Item.Last). For those, Pause does nothing.
	Pause(ctx context.Context) error
	// ReleaseDisks lets the hypervisor give up the local disks of the stopped guest and send the device state.
	ReleaseDisks(ctx context.Context) error
	// Yield gives up the guest after the destination has reported that it is ready and before the source commits the
	// move. Afterwards the hypervisor does not restart the guest by itself, even if this process exits. Only Resume
	// restarts it.
	Yield(ctx context.Context) error
	// Release ends the migration when the guest runs at the destination.
	Release()
	// Resume ends the migration and restarts the guest, with retries. An error means that the guest is not running.
	Resume() error
	// Cancel ends the migration of a guest that was never paused.
	Cancel() error
	// Close closes the stream and the connection to the hypervisor. It does not change the guest's state.
	Close()
}

// StandbySource is a Source whose migration can last indefinitely.
type StandbySource interface {
	Source
	// BeginStandby replaces Begin.
	BeginStandby(ctx context.Context) (Stream, error)
	// Watch returns an error as soon as the guest stops or the migration ends. It returns nil when ctx ends.
	Watch(ctx context.Context) error
	// Rest notifies the hypervisor that the stream will not be read for a while, or that it is read again.
	Rest(on bool)
}

// Stream is the migration stream that the source's hypervisor produces.
type Stream interface {
	// Next returns the next item, which may be the end of a pass (stream.PassEnd).
	Next() (stream.Item, error)
	// Paused notifies the stream that the caller has not read from it for a while.
	Paused()
	// Tail returns the state of the guest's devices, which follows the last memory section in the stream.
	Tail() ([]byte, error)
	// Close closes the stream. The migration fails, and the guest's state does not change.
	Close()
}

// Destination is the interface to the hypervisor that receives the guest. A move calls the methods from top to bottom.
type Destination interface {
	// Prepare opens the stream from which the guest is loaded. The returned RAM may still be being allocated. If it is
	// nil, all pages go through the stream. Writes to the stream fail, and the allocation ends, once ctx is done.
	Prepare(ctx context.Context) (Sink, *memory.RAM, error)
	// Gone returns a channel that is closed when the hypervisor exits or the connection to it ends.
	Gone() <-chan struct{}
	// Admit returns an error if the source's RAM blocks do not match the blocks of the guest that waits here.
	Admit(blocks []stream.Block) error

	// Loaded waits until the stream has ended and the guest is ready to run.
	Loaded(ctx context.Context) error
	// Run starts the guest after COMMIT and returns once it is running.
	Run(ctx context.Context) error
	// Announce sends frames that teach the network switches the guest's new location.
	Announce(ctx context.Context) error
	// Close closes the stream and the connection to the hypervisor. It does not change the guest's state.
	Close()
}

// Sink passes the migration stream to the destination's hypervisor.
type Sink interface {
	receive.Writer
	// Untaken returns the number of bytes that were written but that the hypervisor has not read yet.
	Untaken() int64
}
