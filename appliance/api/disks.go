package api

// Endpoints that replicate disks.
var (
	PeerOpenReplica = stream[DiskRequest](Route{
		Name: "peer/open-replica", Effect: EffectInternal, Roles: hosts,
		Summary: "connect to this host's replica of a guest's disk by NBD",
	})
	PeerCommitReplica = endpoint[GuestNameRequest, Nothing](Route{
		Name: "peer/commit-replica", Effect: EffectInternal, Roles: hosts,
		Summary: "replace a guest's old disk replicas with the new, complete replicas",
	})
)

// DiskRequest opens an NBD stream from a guest's host to the host that keeps the replica of one local disk.
type DiskRequest struct {
	Guest string `json:"guest"`
	Disk  int    `json:"disk"` // zero-based index into the disks of the guest's definition
	// Stage selects the image to open: DiskBegin, DiskContinue or DiskComplete.
	Stage string `json:"stage"`
}

// Stages of a DiskRequest.
const (
	DiskBegin    = "begin"    // create an empty image next to the old replica
	DiskContinue = "continue" // reopen the image that DiskBegin created
	DiskComplete = "complete" // open that image after it has replaced the old replica
)
