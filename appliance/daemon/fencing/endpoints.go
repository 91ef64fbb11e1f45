package fencing

import (
	"context"

	"bumpless/appliance/api"
)

// Register adds the handlers of power saving to mux.
func (f *Fences) Register(mux *api.Mux) {
	api.Handle(mux, api.PeerSleep, func(context.Context, api.Caller, api.Nothing) (api.Nothing, error) {
		return api.Nothing{}, f.Sleep()
	})
}
