package daemon

import (
	"context"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/identity/trust"
)

// fetchTimeout bounds one request for the configuration. A peer without a leader takes 2 s to answer.
const fetchTimeout = 10 * time.Second

// fetchConfig asks a peer for the configuration, with the certificate of host self.
func fetchConfig(ctx context.Context, local config.Local, self string, peer config.Peer) (config.Saved, error) {
	tls, err := trust.FilesOf(config.Site{}.On(local), self).Load()
	if err != nil {
		return config.Saved{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	c, err := api.GetConfig.Call(ctx, rpc.NewClient(peer.Name, peer.Addresses, peer.APIPort, tls), api.Nothing{})
	if err != nil {
		return config.Saved{}, fmt.Errorf("ask host %s: %w", peer.Name, err)
	}
	return c.Saved()
}
