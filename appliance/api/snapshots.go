package api

import (
	"time"
)

// Endpoints for snapshots.
var (
	ListSnapshots = endpoint[GuestNameRequest, []Snapshot](Route{
		Name: "snapshot/list", Effect: EffectRead, Hosts: hosts,
		Summary: "list the snapshots of a guest's disks",
	})
	TakeSnapshot = endpoint[SnapshotRequest, SnapshotDone](Route{
		Name: "snapshot/take", Effect: EffectOperate, Gated: true,
		Summary: "take a snapshot of a guest's disks",
	})
	RestoreSnapshot = endpoint[SnapshotRequest, SnapshotDone](Route{
		Name: "snapshot/restore", Effect: EffectGuestSystem,
		Summary: "revert a stopped guest's disks to a snapshot; later writes are lost",
	})
	RemoveSnapshot = endpoint[SnapshotRequest, SnapshotDone](Route{
		Name: "snapshot/remove", Effect: EffectDiscard,
		Summary: "remove a snapshot",
	})
	AwaitSnapshot = endpoint[SnapshotRequest, SnapshotDone](Route{
		Name: "snapshot/await", Effect: EffectRead, Hosts: hosts,
		Summary: "wait for the end of a snapshot's pending operation, for some seconds",
	})
	PeerCompareSnapshots = endpoint[SnapshotFiles, SnapshotFiles](Route{
		Name: "peer/compare-snapshots", Effect: EffectInternal, Hosts: servers,
		Summary: "remove the snapshots that the caller has removed, and list the snapshot files on this host",
	})
	PeerSendSnapshot = stream[SendSnapshotRequest](Route{
		Name: "peer/send-snapshot", Effect: EffectInternal, Hosts: servers,
		Summary: "store the snapshot of a local disk on this host",
	})
	PeerListSnapshots = endpoint[GuestNameRequest, []Snapshot](Route{
		Name: "peer/list-snapshots", Effect: EffectInternal, Hosts: hosts,
		Summary: "list the snapshots of disks that this host can open",
	})
	PeerSnapshot = endpoint[PeerSnapshotRequest, SnapshotDone](Route{
		Name: "peer/snapshot", Effect: EffectInternal, Hosts: servers,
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

// DefaultSnapshotName returns the name of a snapshot that is taken now, if the user gives none.
func DefaultSnapshotName(now time.Time) string { return now.Format("at-20060102-150405") }

// PeerSnapshotRequest forwards a SnapshotRequest to the host that can open the disks.
type PeerSnapshotRequest struct {
	SnapshotRequest
	// Change is take, restore, remove or await.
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
	// Pending is true if the operation is still running. Text then gives its progress, and AwaitSnapshot its result.
	Pending bool `json:"pending,omitempty"`
}

// SnapshotFile identifies the file with a snapshot of one disk.
type SnapshotFile struct {
	Disk string `json:"disk"` // path of the disk's image
	Name string `json:"name"`
	AtMs int64  `json:"at_ms"` // wall clock, since 1970
}

// SnapshotFiles lists the snapshots of a guest's local disks on one host.
type SnapshotFiles struct {
	Guest   string         `json:"guest"`
	Kept    []SnapshotFile `json:"kept,omitempty"`
	Removed []SnapshotFile `json:"removed,omitempty"`
}

// SendSnapshotRequest opens the stream of a snapshot file.
type SendSnapshotRequest struct {
	Guest string `json:"guest"`
	SnapshotFile
	Bytes     int64 `json:"bytes"`      // size of the disk
	DataBytes int64 `json:"data_bytes"` // space that the file takes on the sender
}
