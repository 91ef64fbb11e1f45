package daemon

import (
	"context"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/control"
	"bumpless/appliance/daemon/instances"
	"bumpless/appliance/daemon/moves"
	"bumpless/appliance/daemon/recorder"
)

// hostBackend is what the other hosts' daemons ask of this one.
type hostBackend struct {
	*cluster.Member  // Lease, Propose, Ping
	*instances.Host  // Capabilities
	gateways         // Commit, LocalProgress
	*control.Backend // LeaderConfirmOff, Strike
	records          // Measure, Sign, Keep, Missed
}

// gateways has a name of its own beside copies.Host.
type gateways = *moves.Host

type records = *recorder.Recorder

var _ api.HostBackend = hostBackend{}

// Sleep switches this host off when nobody needs it.
func (b hostBackend) Sleep(context.Context) (api.Nothing, error) {
	return api.Nothing{}, b.Power.Sleep()
}
