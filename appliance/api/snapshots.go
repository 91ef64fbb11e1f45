package api

// Requests about snapshots.
var (
	ListSnapshots = endpoint[GuestNameRequest, []Snapshot](Route{
		Name: "snapshot/list", Effect: EffectRead, Roles: everyone,
		Summary: "list the snapshots of a guest's disks",
	})
	ChangeSnapshot = endpoint[SnapshotRequest, SnapshotDone](Route{
		Name: "snapshot/change", Effect: EffectConfigure, Roles: operators,
		Summary: "take, restore or remove a snapshot",
	})
	PeerListSnapshots = endpoint[GuestNameRequest, []Snapshot](Route{
		Name: "peer/list-snapshots", Effect: EffectInternal, Roles: hosts,
		Summary: "list the snapshots of disks that this host can open",
	})
	PeerSnapshot = endpoint[SnapshotRequest, SnapshotDone](Route{
		Name: "peer/snapshot", Effect: EffectInternal, Roles: hosts,
		Summary: "take, restore or remove a snapshot on this host",
	})
)

// SnapshotRequest does something with a snapshot of a guest's disks.
type SnapshotRequest struct {
	Guest string `json:"guest"`
	// Change is one of TakeSnapshot, RestoreSnapshot and RemoveSnapshot.
	Change string `json:"change"`
	Name   string `json:"name"` // of the snapshot
	DryRun bool   `json:"dry_run,omitempty"`
}

// Changes of a SnapshotRequest.
const (
	TakeSnapshot    = "take"
	RestoreSnapshot = "restore" // what was written since is given up
	RemoveSnapshot  = "remove"
)

// Snapshot of a guest's disks.
type Snapshot struct {
	Name string `json:"name"`
	AtMs int64  `json:"at_ms"` // wall clock, since 1970
	// Missing are the guest's disks that do not have it: it cannot be restored.
	Missing []string `json:"missing,omitempty"`
}

// SnapshotDone answers a SnapshotRequest.
type SnapshotDone struct {
	Accepted
	// FrozenMs is how long the guest's file systems were held still for it; 0: they were not,
	// and NotFrozen says why, unless the guest did not run.
	FrozenMs  float64 `json:"frozen_ms,omitempty"`
	NotFrozen string  `json:"not_frozen,omitempty"`
}
