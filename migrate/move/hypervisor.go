package move

import (
	"context"

	"bumpless/migrate/disks"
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
	// Configure sets the migration parameters. If withDisks is true, the migration must wait for FinishMirrors between
	// stopping the guest and sending its device state.
	Configure(ctx context.Context, withDisks bool) error
	disks.Source
	// Begin starts the migration. The stream carries passes of dirty pages, followed by the device state.
	Begin(ctx context.Context) (Stream, error)

	// Pause stops the guest at T0. Only Resume restarts the guest, unless this process exits before Yield. If the
	// hypervisor stops the guest itself when the stream is read past its last pass (stream.Record.Last), Pause does
	// nothing.
	Pause(ctx context.Context) error
	// Yield gives up the guest, between READY and COMMIT. Afterwards only Resume restarts the guest, even if this
	// process exits.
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

// Stream is the migration stream that the source's hypervisor produces.
type Stream interface {
	// Next returns the next record, which may be the end of a pass (stream.PassEnd).
	Next() (stream.Record, error)
	// Paused notifies the stream that the caller has not read from it for a while.
	Paused()
	// Tail returns the device state, which follows the last SectionEnd.
	Tail() ([]byte, error)
	// Close closes the stream. The migration fails, and the guest's state does not change.
	Close()
}

// Destination is the interface to the hypervisor that receives the guest. A move calls the methods from top to bottom.
type Destination interface {
	// Prepare allocates the guest's memory and opens the stream from which the guest is loaded. If the returned RAM is
	// nil, all pages go through the stream. Writes to the stream fail once ctx is done.
	Prepare(ctx context.Context) (Sink, *memory.RAM, error)
	// Gone returns a channel that is closed when the hypervisor exits or the connection to it ends.
	Gone() <-chan struct{}
	disks.Destination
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
