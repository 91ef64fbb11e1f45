package api

// Requests about an appliance. The daemon authorises them and forwards them to MachineSocket.
var (
	GetVersions = endpoint[Nothing, Versions](Route{
		Name: "machine/versions", Effect: EffectRead, Roles: everyone,
		Summary: "show the installed versions of an appliance",
	})
	MarkUpdating = endpoint[TurnRequest, Nothing](Route{
		Name: "machine/mark-updating", Effect: EffectConfigure, Roles: maintainers,
		Summary: "record which update has taken this host out of service",
	})
	UploadBundle = endpoint[BundlePart, Nothing](Route{
		Name: "machine/upload-bundle", Effect: EffectConfigure, Roles: maintainers, Frequent: true,
		Summary: "upload the next part of an update bundle, or an earlier part again",
	})
	InstallBundle = endpoint[InstallRequest, Nothing](Route{
		Name: "machine/install", Effect: EffectConfigure, Roles: maintainers,
		Summary: "start to install the uploaded bundle; machine/versions shows the result",
	})
	Reboot = endpoint[Nothing, Nothing](Route{
		Name: "machine/reboot", Effect: EffectOperate, Roles: maintainers,
		Summary: "reboot into the next version; refused while guests run on this host",
	})
)

// MachineSocket is where an appliance's own process listens. On a host that was
// installed by hand there is none.
const MachineSocket = "/run/machine.sock"

// MachineNotes has what `status` says of an appliance, a line each.
const MachineNotes = "/run/machine.notes"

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
