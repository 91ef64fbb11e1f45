package api

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// Endpoints that replicate disks.
var (
	PeerOpenReplica = stream[ReplicaRequest](Route{
		Name: "peer/open-replica", Effect: EffectInternal, Hosts: servers,
		Summary: "connect to this host's replica of a guest's disks",
	})
	ScrubReplica = work[GuestNameRequest]("scrub", Route{
		Name: "disk/scrub", Effect: EffectOperate,
		Summary: "compare a running guest's disks with their replica",
	})
	RepairReplica = work[GuestNameRequest]("repair", Route{
		Name: "disk/repair", Effect: EffectDiscard,
		Summary: "compare a running guest's disks with their replica, and overwrite the replica where it differs",
	})
	PeerScrub = watch[PeerScrubRequest, Progress](Route{
		Name: "peer/scrub", Effect: EffectInternal, Hosts: servers,
		Summary: "perform disk/scrub or disk/repair for a guest that runs on this host",
	})
)

// The alarms about replicas and the storage below them.
var (
	AlarmDiskErrors = defineAlarm(AlarmType{
		ID:          "disk.errors",
		Priority:    PriorityHigh,
		Latched:     true,
		Title:       "Reads or writes of the guest's disk have failed.",
		Consequence: "The guest receives I/O errors, and may lose data or stop working.",
		Remedy:      "Move the guest to another server, then check the host's storage.",
	})
	AlarmDiskFull = defineAlarm(AlarmType{
		ID:          "disk.full",
		Priority:    PriorityHigh,
		Off:         10 * time.Second,
		Title:       "A file system with guests' disks is full or nearly full.",
		Consequence: "Writes to a disk whose space is not reserved can fail, and so can a resynchronisation.",
		Remedy:      "Free some space. `bumpless disk list` shows data that was set aside.",
	})
	AlarmReplicaDiffers = defineAlarm(AlarmType{
		ID:          "replica.differs",
		Priority:    PriorityHigh,
		Latched:     true,
		Title:       "A scrub has found blocks in which the guest's disks and their replica differ.",
		Consequence: "One of the two images is damaged. The guest does not fail over or move to its replica.",
		Remedy: "Check the storage of both hosts. If the replica is the sound image, move the guest there with " +
			"`--force`. Then run `bumpless disk scrub GUEST --repair`.",
	})
)

// PeerScrubRequest asks a guest's host for a scrub. With Repair, differing blocks are overwritten in the replica.
type PeerScrubRequest struct {
	Guest  string `json:"guest"`
	Repair bool   `json:"repair,omitempty"`
}

// ScrubResult is the result of a comparison of a guest's disks with their replica.
type ScrubResult struct {
	AtMs int64 `json:"at_ms"` // when it ended; wall clock, since 1970
	// DifferingBytes still differ. RepairedBytes have been rewritten in the replica. If More is true, there were more
	// differences than the two count.
	DifferingBytes int64 `json:"differing_bytes,omitempty"`
	RepairedBytes  int64 `json:"repaired_bytes,omitempty"`
	More           bool  `json:"more,omitempty"`
	// UnreadableBytes could not be read from the guest's own disks, and were left as they are in the replica.
	UnreadableBytes int64 `json:"unreadable_bytes,omitempty"`
	// Path and Offset are the image and the position in its disk, in bytes, of the first difference.
	Path   string `json:"path,omitempty"`
	Offset int64  `json:"offset,omitempty"`
}

// Sound reports whether the disks could be read, and the replica now equals them.
func (r ScrubResult) Sound() bool { return r.DifferingBytes == 0 && r.UnreadableBytes == 0 }

// String describes the findings.
func (r ScrubResult) String() string {
	var parts []string
	count := func(bytes int64, more bool, what string) {
		if text := fmt.Sprintf("%d KiB %s", bytes>>10, what); bytes > 0 && more {
			parts = append(parts, "more than "+text)
		} else if bytes > 0 {
			parts = append(parts, text)
		}
	}
	count(r.DifferingBytes, r.More, "differ")
	count(r.RepairedBytes, r.More, "were repaired in the replica")
	if r.Path != "" {
		parts = append(parts, fmt.Sprintf("the first block is at offset %d of %s", r.Offset, r.Path))
	}
	count(r.UnreadableBytes, false, "of the guest's own disks cannot be read")
	return cmp.Or(strings.Join(parts, "; "), "no block differs")
}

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
	// Failing is true if several attempts to bring the replica in sync have failed, so that waiting will not help.
	Failing bool `json:"failing,omitempty"`
	// LastScrub is the result of the last scrub, or of the last comparison of a resynchronisation.
	LastScrub ScrubResult `json:"last_scrub,omitzero"`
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
	ReplicaScrubbing  ReplicaActivity = "scrubbing"   // the images are compared while the replica is in sync
)
