package snapshots

import (
	"bumpless/appliance/api"
)

// Register adds the handlers of snapshots to mux.
func (s *Service) Register(mux *api.Mux) {
	api.Handle(mux, api.ListSnapshots, api.IgnoreCaller(s.Snapshots))
	api.Handle(mux, api.ChangeSnapshot, s.Snapshot)
	api.Handle(mux, api.PeerListSnapshots, api.IgnoreCaller(s.SnapshotsHere))
	api.Handle(mux, api.PeerSnapshot, api.IgnoreCaller(s.SnapshotHere))
}
