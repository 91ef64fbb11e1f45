package fencing

import (
	"context"

	"bumpless/appliance/api"
)

// Register adds to mux the handler with which the leader asks this host to switch itself off to save power.
func (f *Fences) Register(mux *api.Mux) {
	api.Handle(mux, api.PeerSleep, func(context.Context, api.Caller, api.Nothing) (api.Nothing, error) {
		return api.Nothing{}, f.Sleep()
	})
}
