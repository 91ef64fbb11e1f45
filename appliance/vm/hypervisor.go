//go:build linux

package vm

import (
	"context"
	"errors"
)

// Hypervisor runs guest instances on this host. Packages vm/qemu and vm/xen implement it.
type Hypervisor interface {
	// Find returns the live instances. It fails if it cannot inspect a process or domain that might be an instance.
	Find() ([]Instance, error)
	// State returns the current state of an instance.
	State(context.Context, Instance) State
	// Watch calls handle for each Event of an instance, until ctx or the instance ends.
	Watch(ctx context.Context, guest string, epoch uint64, handle func(Event)) error
	// Start creates an instance. If it returns an error, the instance is not running and never will.
	Start(ctx context.Context, guest string, epoch uint64, incoming bool) error
	// Kill stops the guest's instances whose epoch (the number that identifies an instance) is at most upTo, and waits
	// until they are gone. It returns the hypervisor's last output, for logging.
	Kill(ctx context.Context, guest string, upTo uint64) (output string, err error)
	// ShutDown asks the guest's operating system to shut down. Pause halts its vCPUs, and Continue resumes them.
	ShutDown(ctx context.Context, guest string, epoch uint64) error
	Pause(ctx context.Context, guest string, epoch uint64) error
	Continue(ctx context.Context, guest string, epoch uint64) error
	// Probe returns this host's capabilities. Missing lists what this host lacks to run a guest.
	Probe(context.Context) (Capabilities, error)
	Missing(Spec) (list []string, hasDisks bool)

	// Domain returns the Xen domain name and interface names of an instance. Under QEMU, both are empty.
	Domain(guest string, epoch uint64) (name string, interfaces []string)

	// The embedded Store implements the remaining methods.
	Spec(guest string) (Spec, bool)
	AllSpecs() map[string]Spec
	SetSpecs(map[string]Spec)
	Instance(guest string, epoch uint64) Instance
	LockStart(context.Context) (unlock func(), err error)
	MarkRan(guest string, epoch uint64) error
	SetIsolation(guest string, epoch uint64, run bool) error
	Tap(guest string, epoch uint64, port int) string
	MoveSocket(guest string, epoch uint64) string
	HeartbeatSocket(guest string, epoch uint64) string
	DaemonSocket(guest string, epoch uint64) string
	AgentSocket(guest string, epoch uint64) string
	ReplicaSocket(guest string, epoch uint64, node string) string
}

// Instance is a live QEMU process or Xen domain of a guest.
type Instance struct {
	Guest string
	Epoch uint64
	PID   int // 0 for a Xen domain, which has no local process
	Dir   string
	// Incoming is true if the instance was created to receive a move and has not run yet.
	Incoming bool
	// RunsIsolated is true if the instance may keep running without a lease; see Store.SetIsolation.
	RunsIsolated bool
	// StartedAlone is true if the host started the instance without a quorum.
	StartedAlone bool
	// Exiting is true if the instance can no longer run, send or write, and only waits for the kernel to free its memory.
	Exiting bool
	// Arrived is true if the instance was created by a move.
	Arrived bool
	CPU     string // CPU model and options that the instance was started with
	// State is set if Hypervisor.Find already knows the instance's run state. If it is "", call Hypervisor.State.
	State State
}

// State is the run state of an instance.
type State string

// The states that Bumpless distinguishes. QEMU has more (qapi/run-state.json).
const (
	Running  State = "running"
	Paused   State = "paused"
	Incoming State = "incoming" // waiting for a move, or received one and has not run yet
	Unclear  State = "unclear"  // the process exists, but its monitor does not answer
	Panicked State = "panicked" // halted because the guest's kernel has reported a panic
)

// Event is something that happens inside a running guest, such as a kernel panic or a reset.
type Event string

// The events of an instance.
const (
	EventPanic    Event = "panic"    // the state has become Panicked
	EventWatchdog Event = "watchdog" // the guest's watchdog device has expired
	EventReset    Event = "reset"    // the guest begins to boot again
)

// GuestProcess identifies the process and network interface from which a guest's load is measured.
type GuestProcess struct {
	PID int
	Tap string // tap interface; "" if there is none
}

// MayHaveRun is the error of a start that failed so late that the guest may have written to its local disks.
type MayHaveRun struct{ Err error }

func (e MayHaveRun) Error() string { return e.Err.Error() }
func (e MayHaveRun) Unwrap() error { return e.Err }

// ErrCPUsTaken is wrapped by the error of a start that found too few free CPUs for a guest with CPUs of its own.
var ErrCPUsTaken = errors.New("other guests use too many CPUs")

// ErrFlood is returned by Watch if a guest causes events faster than the host accepts them.
var ErrFlood = errors.New("the guest causes too many events")
