package replication

import (
	"context"
	"io"

	"bumpless/appliance/api"
)

// Register adds the handlers of the replicas on this host to mux.
func (p *Partner) Register(mux *api.Mux) {
	api.Handle(mux, api.PeerOpenReplica, func(
		ctx context.Context, by api.Caller, r api.ReplicaRequest,
	) (func(io.ReadWriteCloser), error) {
		return p.Open(ctx, by.Name, r)
	})
}
