package control

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

const (
	consolePollInterval = 60 * time.Millisecond
	// reconnectDelay is the delay before the console reconnects to a guest that is moving or starting.
	reconnectDelay = 200 * time.Millisecond
)

// Console handles api.WatchConsole. It follows the guest from host to host.
func (b *Backend) Console(ctx context.Context, by api.Caller, r api.ConsoleRequest, send func(api.ConsoleLine)) error {
	if r.Local {
		return b.consoleHere(ctx, r, send)
	}
	// Use the newest state, because the guest may just have been added through another host.
	if _, known := b.Cluster.NewestState(ctx).Guests[r.Guest]; !known {
		return api.Refusef(replicated.NotFound, "no guest is named %q: see `bumpless guest list`", r.Guest)
	}
	b.Log.Info("console", "guest", r.Guest, "by", by.Name, "role", by.Role)
	announced := ""
	for ctx.Err() == nil {
		owner := b.Loop.State().Guests[r.Guest].Owner
		if owner != "" && owner != announced {
			announced = owner
			send(api.ConsoleLine{Host: owner})
		}
		if owner == "" && r.NoFollow {
			return api.Refusef(replicated.NotRunning, "guest %s does not run: `bumpless guest start %s` starts it",
				r.Guest,
				r.Guest)
		}
		if owner != "" {
			here := api.ConsoleRequest{Guest: r.Guest, NoFollow: r.NoFollow, Local: true}
			pass := func(l api.ConsoleLine) {
				if len(l.Text) > 0 {
					send(api.ConsoleLine{Text: l.Text})
				}
			}
			var err error
			if owner == b.Self {
				err = b.consoleHere(ctx, here, pass)
			} else {
				err = api.WatchConsole.Call(ctx, b.Cluster.Peer(owner), here, pass)
			}
			if r.NoFollow {
				if err == nil {
					send(api.ConsoleLine{Final: true})
				}
				return err
			}
		}
		b.Loop.AwaitWithin(ctx, reconnectDelay, func(s replicated.State) bool {
			return s.Guests[r.Guest].Owner != owner
		})
	}
	return nil
}

// consoleHere streams the console of the local instance until it exits or is no longer the guest's current instance.
func (b *Backend) consoleHere(ctx context.Context, r api.ConsoleRequest, send func(api.ConsoleLine)) error {
	epoch := b.Loop.State().Guests[r.Guest].Instance
	line, err := b.Instances.Serial(r.Guest, epoch)
	if err != nil {
		return err
	}
	from, wait := int64(0), b.Loop.NewWait()
	for ctx.Err() == nil {
		text, next, err := line.Since(ctx, from)
		if len(text) > 0 {
			send(api.ConsoleLine{Text: text})
		}
		from = next
		g := b.Loop.State().Guests[r.Guest]
		if r.NoFollow && errors.Is(err, fs.ErrNotExist) {
			return api.Refusef(replicated.NotRunning, "guest %s is being started on %s: try again in a moment", r.Guest,
				b.Self)
		}
		if err != nil && r.NoFollow {
			return err
		}
		if err != nil || r.NoFollow || g.Owner != b.Self || g.Instance != epoch {
			send(api.ConsoleLine{Final: true})
			return nil
		}
		wait(ctx, consolePollInterval)
	}
	return nil
}

// Type handles api.WriteConsole.
func (b *Backend) Type(ctx context.Context, by api.Caller, r api.TypeRequest) (api.Nothing, error) {
	g := b.Loop.State().Guests[r.Guest]
	switch g.Owner {
	case "":
		return api.Nothing{}, api.Refusef(replicated.NotRunning, "guest %s does not run", r.Guest)
	case b.Self:
		line, err := b.Instances.Serial(r.Guest, g.Instance)
		if err != nil {
			return api.Nothing{}, err
		}
		return api.Nothing{}, line.Type(r.Text)
	}
	if by.IsHost() {
		return api.Nothing{}, api.Refusef("wrong-host", "guest %s runs on host %s", r.Guest, g.Owner)
	}
	return api.WriteConsole.Call(ctx, b.Cluster.Peer(g.Owner), r)
}
