package vm

import (
	"context"
)

// Hypervisor runs the copies of guests on this host: QEMU in package guest, Xen in guest/xen.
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

	// The rest is guest.Store's.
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
