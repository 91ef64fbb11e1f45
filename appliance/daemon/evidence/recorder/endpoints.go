package recorder

import (
	"bumpless/appliance/api"
)

// Register adds the handlers of other hosts' requests about records to mux.
func (r *Recorder) Register(mux *api.Mux) {
	api.Handle(mux, api.PeerMeasure, api.IgnoreCaller(r.Measure))
	api.Handle(mux, api.PeerSignRecord, api.FromHost(r.Sign))
	api.Handle(mux, api.PeerStoreRecord, api.IgnoreCaller(r.Keep))
	api.Handle(mux, api.PeerRecordBacklog, api.IgnoreCaller(r.Backlog))
	api.Handle(mux, api.PeerMissedRecords, api.IgnoreCaller(r.Missed))
}
