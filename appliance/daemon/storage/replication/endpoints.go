package replication

import (
	"context"
	"io"

	"bumpless/appliance/api"
)

// Register adds the handlers of the replicas on this host to mux.
func (p *Receiver) Register(mux *api.Mux) {
	api.Handle(mux, api.PeerOpenReplica, func(
		ctx context.Context, by api.Caller, r api.ReplicaRequest,
	) (func(io.ReadWriteCloser), error) {
		return p.Open(ctx, by.Name, r)
	})
}

// Register adds the handlers of the scrubs to mux.
func (k *Keeper) Register(mux *api.Mux) {
	api.Handle(mux, api.ScrubReplica, k.scrubOnOwner(false))
	api.Handle(mux, api.RepairReplica, k.scrubOnOwner(true))
	api.Handle(mux, api.PeerScrub, func(
		ctx context.Context, _ api.Caller, r api.PeerScrubRequest, send func(api.Progress),
	) error {
		return k.Scrub(ctx, r, send)
	})
}

// scrubOnOwner returns a handler that has the guest's host scrub its replica.
func (k *Keeper) scrubOnOwner(
	repair bool,
) func(context.Context, api.Caller, api.GuestNameRequest, func(api.Progress)) error {
	return func(ctx context.Context, _ api.Caller, r api.GuestNameRequest, send func(api.Progress)) error {
		request := api.PeerScrubRequest{Guest: r.Guest, Repair: repair}
		if owner := k.State().Guests[r.Guest].Owner; owner != "" && owner != k.Self {
			return api.PeerScrub.Call(ctx, k.Peer(owner), request, send)
		}
		return k.Scrub(ctx, request, send)
	}
}
