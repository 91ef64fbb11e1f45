package api

// Requests that replicate disks.
var (
	PeerOpenReplica = stream[DiskRequest](Route{
		Name: "peer/open-replica", Effect: EffectInternal, Roles: hosts,
		Summary: "connect to this host's replica of a guest's disk by NBD",
	})
	PeerCommitReplica = endpoint[GuestNameRequest, Nothing](Route{
		Name: "peer/commit-replica", Effect: EffectInternal, Roles: hosts,
		Summary: "replace a guest's old replicas by the new, complete ones",
	})
)

// DiskRequest is of a guest's host to the one that keeps a second copy of its local disks. The
// stream speaks NBD.
type DiskRequest struct {
	Guest string `json:"guest"`
	Disk  int    `json:"disk"` // from 0, as in the guest's definition
	// Stage is DiskBegin (an empty image is made beside the old copy), DiskContinue with that
	// one, or DiskComplete: it has taken the old one's place.
	Stage string `json:"stage"`
}

// Stages of a DiskRequest.
const (
	DiskBegin    = "begin"
	DiskContinue = "continue"
	DiskComplete = "complete"
)
