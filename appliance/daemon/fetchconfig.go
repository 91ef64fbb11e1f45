package daemon

import (
	"context"
	"errors"

	"bumpless/appliance/config"
)

func fetchConfig(ctx context.Context, local config.Local, peer config.Peer) (config.Site, error) {
	return config.Site{}, errors.New("x")
}
