package replication

import (
	"context"
	"io"

	"bumpless/appliance/api"
)

// Register adds the handlers of the replicas on this host to mux.
func (p *Partner) Register(mux *api.Mux) {
	api.Handle(mux, api.PeerOpenReplica, func(
		ctx context.Context, by api.Caller, r api.DiskRequest,
	) (func(io.ReadWriteCloser), error) {
		return p.Disk(ctx, by.Name, r)
	})
	api.Handle(mux, api.PeerCommitReplica, api.FromHost(p.CommitReplica))
}
