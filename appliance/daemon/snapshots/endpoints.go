package snapshots

import (
	"context"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

// Values of api.PeerSnapshotRequest.Change.
const (
	take    = string(replicated.TakeSnapshot)
	restore = string(replicated.RestoreSnapshot)
	remove  = string(replicated.RemoveSnapshot)
	await   = "await"
)

// Register adds the handlers of snapshots to mux.
func (s *Service) Register(mux *api.Mux) {
	api.Handle(mux, api.ListSnapshots, api.IgnoreCaller(s.Snapshots))
	api.Handle(mux, api.TakeSnapshot, s.handler(take))
	api.Handle(mux, api.RestoreSnapshot, s.handler(restore))
	api.Handle(mux, api.RemoveSnapshot, s.handler(remove))
	api.Handle(mux, api.AwaitSnapshot, api.IgnoreCaller(s.Await))
	api.Handle(mux, api.PeerCompareSnapshots, api.FromHost(s.Compare))
	api.Handle(mux, api.PeerSendSnapshot, s.Receive)
	api.Handle(mux, api.PeerListSnapshots, api.IgnoreCaller(s.SnapshotsHere))
	api.Handle(mux, api.PeerSnapshot, api.IgnoreCaller(s.SnapshotHere))
}

func (s *Service) handler(
	change string,
) func(context.Context, api.Caller, api.SnapshotRequest) (api.SnapshotDone, error) {
	return func(ctx context.Context, by api.Caller, r api.SnapshotRequest) (api.SnapshotDone, error) {
		return s.change(ctx, by, api.PeerSnapshotRequest{SnapshotRequest: r, Change: change})
	}
}
