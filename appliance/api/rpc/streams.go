package rpc

import (
	"context"

	"bumpless/appliance/api"
)

// Streams as the asked host hears them.
func (c *Client) Streams(ctx context.Context, r api.StreamsRequest) ([]api.GuestStreams, error) {
	return call[[]api.GuestStreams](ctx, c, "streams", r)
}
