package instances

import (
	"bumpless/appliance/api"
)

// Register adds the handlers of queries about what this host can run to mux.
func (h *Host) Register(mux *api.Mux) {
	api.Handle(mux, api.PeerCapabilities, api.IgnoreRequest(h.Capabilities))
	api.Handle(mux, api.PeerCheckGuest, api.IgnoreCaller(h.CheckGuest))
}
