package vm

import (
	"context"
)

// Hypervisor runs the copies of guests on this host: QEMU in vm/qemu, Xen in vm/xen.
type Hypervisor interface {
	// Find lists the copies that live. What cannot be looked at is an error: it may be a copy.
	Find() ([]Instance, error)
	// Look says in which state one of them is.
	Look(context.Context, Instance) State
	// Start creates a copy. After an error none is left that runs, or will.
	Start(ctx context.Context, guest string, epoch uint64, incoming bool) error
	// Kill ends the copies up to an epoch, and returns when they are gone.
	Kill(ctx context.Context, guest string, upTo uint64) (said string, err error)
	// ShutDown asks the guest's system to; Pause halts its vCPUs; Continue lets a paused copy run on.
	ShutDown(ctx context.Context, guest string, epoch uint64) error
	Pause(ctx context.Context, guest string, epoch uint64) error
	Continue(ctx context.Context, guest string, epoch uint64) error
	// PlugIn gives a copy that a move has brought, and that runs, this host's network cards.
	PlugIn(ctx context.Context, guest string, epoch uint64) error
	// Probe says what this host can take, Missing what it lacks for a guest.
	Probe(context.Context) (Capabilities, error)
	Missing(Spec) (list []string, hasDisks bool)

	// Domain of a copy under Xen: its name, and those of its interfaces; "" under QEMU.
	Domain(guest string, epoch uint64) (name string, interfaces []string)

	// The rest is Store's.
	Spec(guest string) (Spec, bool)
	AllSpecs() map[string]Spec
	SetSpecs(map[string]Spec)
	MarkRan(guest string, epoch uint64) error
	MarkIsolation(guest string, epoch uint64, run bool) error
	Tap(guest string, epoch uint64, port int) string
	MoveSocket(guest string, epoch uint64) string
	HeartbeatSocket(guest string, epoch uint64) string
	DaemonSocket(guest string, epoch uint64) string
	AgentSocket(guest string, epoch uint64) string
	ReplicaSocket(guest string, epoch uint64, node string) string
}

// Instance is a live process of a guest, or a live domain.
type Instance struct {
	Guest string
	Epoch uint64
	PID   int // 0: no process of this system runs it
	Dir   string
	// Incoming: it was created to receive a move and has not run yet.
	Incoming bool
	// RunsIsolated: it may run on without a lease, see MarkIsolation.
	RunsIsolated bool
	// Arrived: it came by a move.
	Arrived bool
	CPU     string // model that it was started with, and its options
	// State, where looking for copies tells it; "" where each is asked.
	State State
}

// State of a copy's virtual machine, as QEMU tells it.
type State string

// States that matter here; QEMU has more (qapi/run-state.json).
const (
	Running  State = "running"
	Paused   State = "paused"
	Incoming State = "incoming" // waits for a move, or received one and has not run
	Unclear  State = "unclear"  // the process lives and its monitor does not answer
)

// GuestProcess is what a guest's load is read from.
type GuestProcess struct {
	PID int
	Tap string // interface; "" for none
}
