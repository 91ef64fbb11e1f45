package api

import "fmt"

// Endpoints that replicate disks.
var (
	PeerOpenReplica = stream[ReplicaRequest](Route{
		Name: "peer/open-replica", Effect: EffectInternal, Roles: hosts,
		Summary: "connect to this host's replica of a guest's disks",
	})
)

// ReplicaRequest opens a stream from a guest's host to the host that keeps the replica of the guest's local disks.
type ReplicaRequest struct {
	Guest string         `json:"guest"`
	Epoch uint64         `json:"epoch"` // of the guest's instance
	Disks []MirroredDisk `json:"disks"`
	// Index is the index of the sender's cluster state. The receiver waits until its own state is as new.
	Index uint64 `json:"index"`
	// Lineage and Session name the images that the sender expects to find. Lineage is "" if it expects none.
	Lineage string `json:"lineage,omitempty"`
	Session uint64 `json:"session,omitempty"`
	// Complete is true if those images have every write that the guest has completed.
	Complete bool `json:"complete,omitempty"`
}

// MirroredDisk is a local disk of a running guest.
type MirroredDisk struct {
	Path  string `json:"path"`
	Bytes uint64 `json:"bytes"`
}

// ReplicaProgress is what a guest's host reports about the replica of the guest's disks.
type ReplicaProgress struct {
	// Activity is what the host is doing, or "" if it only forwards the guest's writes or has nothing to do.
	Activity ReplicaActivity `json:"activity,omitempty"`
	// DoneBytes and TotalBytes are the progress of the activity.
	DoneBytes  int64 `json:"done_bytes,omitempty"`
	TotalBytes int64 `json:"total_bytes,omitempty"`
	// SentBytes counts what the host has sent to replicas since the instance or the daemon started. ResyncBytes is the
	// part that the current or last resynchronisation has sent, including the guest's writes during it.
	SentBytes   int64 `json:"sent_bytes"`
	ResyncBytes int64 `json:"resync_bytes"`
	// Error is the reason why the replica is not in sync, if one is known.
	Error string `json:"error,omitempty"`
	// NoRoom is true if that reason is a lack of space on the replica's host.
	NoRoom bool `json:"no_room,omitempty"`
}

// String returns the activity and its progress, such as "comparing 40 %", or "" if there is no activity.
func (p ReplicaProgress) String() string {
	if p.Activity == "" {
		return ""
	}
	return fmt.Sprintf("%s %d %%", p.Activity, 100*p.DoneBytes/max(1, p.TotalBytes))
}

// ReplicaActivity is a value of ReplicaProgress.Activity.
type ReplicaActivity string

// The activities.
const (
	ReplicaComparing  ReplicaActivity = "comparing"   // the images are compared, and the differences are sent
	ReplicaCatchingUp ReplicaActivity = "catching-up" // the blocks that the guest has written meanwhile are sent
)
