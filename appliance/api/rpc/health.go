package rpc

import (
	"context"

	"bumpless/appliance/api"
)

// Health asks how the hosts' hardware is.
func (c *Client) Health(ctx context.Context, r api.HealthRequest) ([]api.HostHealth, error) {
	return call[[]api.HostHealth](ctx, c, "health", r)
}
