package api

// Endpoints for snapshots.
var (
	ListSnapshots = endpoint[GuestNameRequest, []Snapshot](Route{
		Name: "snapshot/list", Effect: EffectRead, Roles: everyone,
		Summary: "list the snapshots of a guest's disks",
	})
	TakeSnapshot = endpoint[SnapshotRequest, SnapshotDone](Route{
		Name: "snapshot/take", Effect: EffectOperate, Roles: operators, Gated: true,
		Summary: "take a snapshot of a guest's disks",
	})
	RestoreSnapshot = endpoint[SnapshotRequest, SnapshotDone](Route{
		Name: "snapshot/restore", Effect: EffectConfigure, Roles: engineers,
		Summary: "revert a stopped guest's disks to a snapshot; later writes are lost",
	})
	RemoveSnapshot = endpoint[SnapshotRequest, SnapshotDone](Route{
		Name: "snapshot/remove", Effect: EffectConfigure, Roles: engineers,
		Summary: "remove a snapshot",
	})
	PeerListSnapshots = endpoint[GuestNameRequest, []Snapshot](Route{
		Name: "peer/list-snapshots", Effect: EffectInternal, Roles: hosts,
		Summary: "list the snapshots of disks that this host can open",
	})
	PeerSnapshot = endpoint[PeerSnapshotRequest, SnapshotDone](Route{
		Name: "peer/snapshot", Effect: EffectInternal, Roles: hosts,
		Summary: "take, restore or remove a snapshot on this host",
	})
)

// SnapshotRequest names a snapshot of a guest's disks.
type SnapshotRequest struct {
	Guest string `json:"guest"`
	Name  string `json:"name"` // name of the snapshot
	// Force takes a snapshot of a running guest even if its partner is not able to trip. It needs the role ENGINEER.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// PeerSnapshotRequest forwards a SnapshotRequest to the host that can open the disks.
type PeerSnapshotRequest struct {
	SnapshotRequest
	// Change is take, restore or remove.
	Change string `json:"change"`
}

// Snapshot describes a snapshot of a guest's disks.
type Snapshot struct {
	Name string `json:"name"`
	AtMs int64  `json:"at_ms"` // wall clock, since 1970
	// Missing lists the guest's disks that lack the snapshot. If there are any, the snapshot cannot be restored.
	Missing []string `json:"missing,omitempty"`
}

// SnapshotDone is the response to a SnapshotRequest.
type SnapshotDone struct {
	Accepted
	// FrozenMs is how long the guest's file systems were frozen for the snapshot, in milliseconds. If it is 0 and the
	// guest was running, NotFrozen gives the reason.
	FrozenMs  float64 `json:"frozen_ms,omitempty"`
	NotFrozen string  `json:"not_frozen,omitempty"`
}
