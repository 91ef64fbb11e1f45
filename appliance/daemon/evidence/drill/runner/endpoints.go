package runner

import (
	"context"

	"bumpless/appliance/api"
)

// Register adds the handlers of drills to mux.
func (c *Runner) Register(mux *api.Mux) {
	for _, e := range []api.Work[api.DrillRequest]{api.RunDrill, api.RunDisruptiveDrill} {
		api.Handle(mux, e, func(
			ctx context.Context, by api.Caller, r api.DrillRequest, send func(api.Progress),
		) error {
			if r.Endpoint() != e {
				return api.Refusef("malformed", "%s does not run a drill of the kind %.40q", e.Name, r.Kind)
			}
			return c.Drill(ctx, by, r, send)
		})
	}
	api.Handle(mux, api.ApproveDrill, c.ApproveDrill)
	api.Handle(mux, api.PeerApproveDrill, func(
		ctx context.Context, host api.Caller, r api.HostApproveRequest,
	) (api.Accepted, error) {
		r.By = host.Vouch(r.By)
		return c.ApproveHere(ctx, r)
	})
	api.Handle(mux, api.PeerInjectFault, api.FromHost(c.InjectLocalFault))
}
