package control

import (
	"context"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/cluster"
	"bumpless/ha/replicated"
)

// ResetEstimates handles api.ResetEstimates.
func (b *Backend) ResetEstimates(
	ctx context.Context, by api.Caller, r api.ResetEstimatesRequest,
) (api.Accepted, error) {
	state, err := b.Cluster.StateForRequest(ctx)
	if err != nil {
		return api.Accepted{}, err
	}
	c := replicated.Command{Version: replicated.CommandVersion, By: requester(by),
		ResetEstimates: &replicated.ResetEstimates{Guest: r.Guest, Reason: r.Reason}}
	if refused := replicated.Check(state, c).Err(); refused != nil {
		return api.Accepted{}, cluster.Refusal(refused)
	}
	what := " the estimates for moves of guest " + r.Guest + "; if its moves are still slow, the next move may be " +
		"rolled back, or the guest may resume too late for its budget"
	if r.DryRun {
		return api.Accepted{Text: "would reset" + what}, nil
	}
	if err := b.Cluster.Submit(ctx, c); err != nil {
		return api.Accepted{}, err
	}
	return api.Accepted{Text: "reset" + what}, nil
}
