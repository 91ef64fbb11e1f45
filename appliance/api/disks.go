package api

import (
	"context"
	"io"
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

// DiskBackend keeps copies of other hosts' guests' disks.
type DiskBackend interface {
	// Disk returns what serves the stream.
	Disk(ctx context.Context, host string, r DiskRequest) (func(io.ReadWriteCloser), error)
	// DisksWhole: the new images are whole, and take the place of the old copy.
	DisksWhole(ctx context.Context, host string, r GuestNameRequest) (Nothing, error)
}
