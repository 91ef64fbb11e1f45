package api

// Endpoints for the images of guests' disks.
var (
	ListDisks = endpoint[ListDisksRequest, []DiskImage](Route{
		Name: "disk/list", Effect: EffectRead, Hosts: hosts,
		Summary: "list the images of the guests' disks on every server, and the data that was set aside",
	})
	DeleteDisk = endpoint[DeleteDiskRequest, Accepted](Route{
		Name: "disk/delete", Effect: EffectDiscard,
		Summary: "delete data that was given up, or set aside a file that is in the way of a replica",
	})
	PeerDeleteDisk = endpoint[PeerDiskRequest, Accepted](Route{
		Name: "peer/delete-disk", Effect: EffectInternal, Hosts: servers,
		Summary: "perform disk/delete for a file of this host",
	})
	PeerAdoptDisks = watch[PeerDiskRequest, Progress](Route{
		Name: "peer/adopt-disks", Effect: EffectInternal, Hosts: servers,
		Summary: "prepare this host's images to become a stopped guest's current disks",
	})
	PeerProbeDisks = endpoint[ProbeRequest, Nothing](Route{
		Name: "peer/probe-disks", Effect: EffectInternal, Hosts: hosts,
		Summary: "prove that a guest's disks are shared with other servers, or separate from theirs, as defined",
	})
	PeerFindDisks = endpoint[FindDisksRequest, map[string]DiskSighting](Route{
		Name: "peer/find-disks", Effect: EffectInternal, Hosts: servers,
		Summary: "report what this host has at the paths of a guest's disks",
	})
)

// ListDisksRequest selects the images to list.
type ListDisksRequest struct {
	Guest string `json:"guest,omitempty"` // "" selects all guests
	Local bool   `json:"local,omitempty"` // list only the images on the called host
}

// DiskImage describes one file or device with a guest's data on one host.
type DiskImage struct {
	Guest string    `json:"guest"`
	Host  string    `json:"host"`
	Path  string    `json:"path"`
	State DiskState `json:"state"`
	// ID and Generation are read from the image's mark. Both are zero if it has none.
	ID         string `json:"id,omitempty"`
	Generation uint64 `json:"generation,omitempty"`
	// Bytes is the space that the file takes up.
	Bytes int64 `json:"bytes,omitempty"`
	// ModifiedMs is when the file was last written, in milliseconds since 1970, or 0.
	ModifiedMs int64 `json:"modified_ms,omitempty"`
	// SetAsideMs is when the file was set aside, in milliseconds since 1970, or 0.
	SetAsideMs int64 `json:"set_aside_ms,omitempty"`
	// Detail explains the state to operators.
	Detail string `json:"detail,omitempty"`
}

// DiskState is the state of a DiskImage.
type DiskState string

// Values of DiskImage.State.
const (
	DiskCurrent    DiskState = "current"    // the data that the guest starts on
	DiskInSync     DiskState = "in-sync"    // a replica with every acknowledged write
	DiskOutdated   DiskState = "outdated"   // earlier data of the same disk
	DiskIncomplete DiskState = "incomplete" // an unfinished copy
	DiskDiverged   DiskState = "diverged"   // may have data that the current image lacks
	DiskChanged    DiskState = "changed"    // replaced or modified by another program
	DiskUnmarked   DiskState = "unmarked"   // not known to be an image of this site
	DiskMissing    DiskState = "missing"
	DiskShared     DiskState = "shared"    // the shared image that the guest uses
	DiskSetAside   DiskState = "set-aside" // given up and renamed
	DiskRemoved    DiskState = "removed"   // given up with its guest, or removed from the guest's definition
	DiskUnknown    DiskState = "unknown"   // the host or its storage does not answer
)

// DeleteDiskRequest names a file on a server.
type DeleteDiskRequest struct {
	Host   string `json:"host"`
	File   string `json:"file"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// PeerDiskRequest forwards a user's request to the host that has the images.
type PeerDiskRequest struct {
	User  string `json:"user"`
	Guest string `json:"guest,omitempty"` // not for PeerDeleteDisk
	// File is the file that PeerDeleteDisk deletes, or that PeerAdoptDisks first puts back.
	File string `json:"file,omitempty"`
	// Image names an uploaded image from which PeerAdoptDisks first creates a disk. Disk is as in BackupRequest.
	Image  string `json:"image,omitempty"`
	Disk   string `json:"disk,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// ProbeRequest asks a server to compare a guest's disks with the other servers' disks.
type ProbeRequest struct {
	Definition string   `json:"definition"` // in YAML
	Peers      []string `json:"peers"`
	// Mark lists the paths of the shared images to mark if the probe succeeds.
	Mark []string `json:"mark,omitempty"`
}

// FindDisksRequest maps the path of each disk to the token of the probe that the caller has placed beside it, or to "".
type FindDisksRequest struct {
	Tokens map[string]string `json:"tokens"`
}

// DiskSighting describes what a host has at the path of a disk.
type DiskSighting struct {
	Exists bool `json:"exists,omitempty"`
	Probe  bool `json:"probe,omitempty"`  // the caller's probe is in the same directory
	Shared bool `json:"shared,omitempty"` // the file is marked as a shared image
	// Device is set if the disk is a block device.
	Device *BlockDevice `json:"device,omitempty"`
}

// LocalImage describes a file that a host has at the path of a local disk.
type LocalImage struct {
	Path string `json:"path"`
	// ID and Generation are read from the image's mark. ID is "" unless the mark is of this site and matches the file.
	ID         string `json:"id,omitempty"`
	Generation uint64 `json:"generation,omitempty"`
	Incomplete bool   `json:"incomplete,omitempty"`
	// InTheWay is the reason why the host cannot receive a copy of the disk, or "".
	InTheWay string `json:"in_the_way,omitempty"`
}
