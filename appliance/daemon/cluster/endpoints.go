package cluster

import (
	"context"

	"bumpless/appliance/api"
)

// Register adds the handlers of leases, proposals and pings to mux.
func (m *Member) Register(mux *api.Mux) {
	api.Handle(mux, api.PeerLease, api.FromHost(m.Lease))
	api.Handle(mux, api.PeerPropose, api.FromHost(m.Propose))
	api.Handle(mux, api.PeerPing, func(ctx context.Context, by api.Caller, _ api.Nothing) (api.Pong, error) {
		return m.Ping(ctx, by.Name)
	})
}
