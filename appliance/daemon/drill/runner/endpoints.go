package runner

import (
	"bumpless/appliance/api"
)

// Register adds the handlers of drills to mux.
func (c *Runner) Register(mux *api.Mux) {
	api.Handle(mux, api.RunDrill, c.Drill)
	api.Handle(mux, api.ApproveDrill, c.ApproveDrill)
	api.Handle(mux, api.PeerApproveDrill, api.IgnoreCaller(c.ApproveHere))
	api.Handle(mux, api.PeerInjectFault, api.FromHost(c.InjectLocalFault))
}
