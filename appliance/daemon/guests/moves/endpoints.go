package moves

import (
	"context"

	"bumpless/appliance/api"
)

// Register adds the handlers of other hosts' requests about moves to mux.
func (h *Host) Register(mux *api.Mux) {
	api.Handle(mux, api.PeerCommit, api.FromHost(h.Commit))
	api.Handle(mux, api.PeerProgress, func(
		ctx context.Context, _ api.Caller, r api.OperationRequest, send func(api.Progress),
	) error {
		return h.LocalProgress(ctx, r, send)
	})
}
