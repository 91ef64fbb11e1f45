package rpc

import (
	"context"

	"bumpless/appliance/api"
)

// ConfirmOff says that a host is switched off or unplugged.
func (c *Client) ConfirmOff(ctx context.Context, _ api.Caller, r api.HostRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "confirm-off", r)
}

// Fences reads each host's fence device, from the host that is asked.
func (c *Client) Fences(ctx context.Context) ([]api.Fence, error) {
	return call[[]api.Fence](ctx, c, "fence", api.Nothing{})
}

// LeaderConfirmOff implements HostBackend at the leader.
func (c *Client) LeaderConfirmOff(ctx context.Context, r api.ConfirmOffRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "host/confirm-off", r)
}
