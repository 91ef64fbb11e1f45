package control

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/ha/replicated"
)

// Screen handles api.OpenScreen. If the guest runs on another host, this host proxies the connection.
func (b *Backend) Screen(ctx context.Context, by api.Caller, r api.GuestNameRequest) (func(io.ReadWriteCloser), error) {
	g, known := b.Cluster.NewestState(ctx).Guests[r.Guest]
	switch {
	case !known:
		return nil, api.Refusef(replicated.NotFound, "no guest is named %q: see `bumpless guest list`", r.Guest)
	case g.Owner == "":
		return nil, api.Refusef(replicated.NotRunning, "guest %s does not run: `bumpless guest start %s` starts it",
			r.Guest,
			r.Guest)
	case g.Owner != b.Self && by.IsHost():
		return nil, api.Refusef("wrong-host", "guest %s runs on host %s", r.Guest, g.Owner)
	}
	screen, err := b.screenAt(ctx, g)
	if err != nil {
		return nil, err
	}
	b.Log.Info("screen", "guest", r.Guest, "by", by.Name, "role", by.Role)
	return func(viewer io.ReadWriteCloser) { rpc.Join(viewer, screen) }, nil
}

func (b *Backend) screenAt(ctx context.Context, g replicated.Guest) (io.ReadWriteCloser, error) {
	if g.Owner != b.Self {
		host, _ := b.Config.Current().Host(g.Owner) // a host that is not in the configuration has no addresses
		return rpc.OpenOverLAN(ctx, b.Cluster.Peer(g.Owner), api.OpenScreen, api.GuestNameRequest{Guest: g.Name},
			len(host.Addresses()))
	}
	screen, err := b.Instances.Screen(g.Name, g.Instance)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, api.Refusef(replicated.NotAllowed,
			"guest %s has no screen: write `display: true` into its definition (`bumpless guest edit %s`), "+
				"then `bumpless guest restart %s`", g.Name, g.Name, g.Name)
	}
	return screen, err
}
