package daemon

import (
	"context"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/fencing"
	"bumpless/appliance/daemon/cluster/holder"
	"bumpless/appliance/daemon/guests/instances"
	"bumpless/appliance/daemon/guests/moves"
	"bumpless/appliance/daemon/storage/replication"
	"bumpless/appliance/vm"
)

// Hold is the main function of the separate process that keeps the watchdog device open and pets it. See package
// holder.
func Hold(o holder.Options) error {
	_ = fencing.LockMemory() // the daemon already reports this failure
	guests := instances.NewDestroyer(o.Hypervisor, o.RunDir)
	if o.Hypervisor == config.XenHypervisor {
		guests = xenDestroyer{guests, o.RunDir}
	}
	go replication.StandIn(context.Background(), o.RunDir)
	return holder.Run(o, guests)
}

// xenDestroyer ends the migrators before it destroys the destination instance of a move. Under Xen
// a migrator creates the domain, so it could otherwise create one after the watchdog process has concluded
// that the host has no guests.
type xenDestroyer struct {
	vm.Destroyer
	runDir string
}

func (x xenDestroyer) Destroy(ctx context.Context, c vm.Instance) error {
	if c.Incoming {
		if err := moves.EndDestinations(ctx, x.runDir); err != nil {
			return err
		}
	}
	return x.Destroyer.Destroy(ctx, c)
}
