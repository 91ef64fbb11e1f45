package api

import (
	"context"
)

// MachineSocket is where an appliance's own process listens. On a host that was
// installed by hand there is none.
const MachineSocket = "/run/machine.sock"

// MachineNotes has what `status` says of an appliance, a line each.
const MachineNotes = "/run/machine.notes"

// Machine is an appliance beside its daemon: what it runs, and how it is updated. The
// daemon passes these calls on, so that one door with one list of rights leads in.
type Machine interface {
	Versions(context.Context) (Versions, error)
	// Turn notes which update takes this host out of service, so that the update and
	// nobody else takes it back.
	Turn(context.Context, TurnRequest) (Nothing, error)
	// WriteBundle takes a part of a bundle. Parts come in order; one that came already
	// is taken again.
	WriteBundle(context.Context, BundlePart) (Nothing, error)
	// Install begins to install the bundle that was written. Versions tells how it ends.
	Install(context.Context, InstallRequest) (Nothing, error)
	// Restart the host into the version that is to start next. Refused where guests run.
	Restart(context.Context) (Nothing, error)
}

// Versions of an appliance.
type Versions struct {
	Running string `json:"running"`
	// Good starts when nothing else is said, Before was good before it, Trial is
	// installed and not proved yet, Refused were given up.
	Good     string   `json:"good"`
	Previous string   `json:"previous,omitempty"`
	Trial    string   `json:"trial,omitempty"`
	Refused  []string `json:"refused,omitempty"`
	// Ended is how the last run ended: power, watchdog, unhealthy or ordered.
	Ended string `json:"last_run_ended_by,omitempty"`
	// UpdatingTo is the version whose update has taken this host out of service.
	UpdatingTo string `json:"updating_to,omitempty"`
	// Installing is true until Install has ended; Problem is then why it failed.
	Installing bool   `json:"installing,omitempty"`
	Problem    string `json:"problem,omitempty"`
	// Boot is random at each start of the host.
	Boot string `json:"boot"`
}

// TurnRequest of an update to Version; "" when the host's turn is over.
type TurnRequest struct {
	Version string `json:"version"`
}

// BundlePart is up to MaxBundlePart bytes of a bundle.
type BundlePart struct {
	Offset int64  `json:"offset"`
	Data   []byte `json:"data"`
}

// MaxBundlePart keeps a request, with its data in base64, below the server's bound.
const MaxBundlePart = 512 << 10

// InstallRequest for the bundle that was written.
type InstallRequest struct {
	// Retry installs a version that was given up on this host.
	Retry bool `json:"retry,omitempty"`
}

// NoAppliance is the code of a refusal by a host that was installed by hand.
const NoAppliance = "not-appliance"
