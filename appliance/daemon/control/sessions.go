package control

import (
	"context"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/replicated"
)

// sessionsTimeout is how long a host may take to list or end its sessions.
const sessionsTimeout = 3 * time.Second

func (b *Backend) registerSessions(mux *api.Mux) {
	api.Handle(mux, api.ListSessions, api.IgnoreRequest(func(ctx context.Context) (api.SessionList, error) {
		return b.sessions(ctx, mux, api.EndSessionsRequest{DryRun: true})
	}))
	api.Handle(mux, api.EndSessions,
		api.IgnoreCaller(func(ctx context.Context, r api.EndSessionsRequest) (api.SessionList, error) {
			if r.ID == "" && r.User == "" {
				return api.SessionList{}, api.Refusef(replicated.Malformed, "the request names no session and no user")
			}
			list, err := b.sessions(ctx, mux, r)
			if err == nil && len(list.Sessions)+len(list.Unreachable) == 0 {
				return list, api.Refusef(replicated.NotFound, "no such session is open: see `bumpless user list`; "+
					"to end a login at a serial console, change or remove the account with `bumpless config edit`")
			}
			return list, err
		}))
	api.Handle(mux, api.PeerSessions,
		api.IgnoreCaller(func(_ context.Context, r api.EndSessionsRequest) ([]api.OpenSession, error) {
			return mux.Sessions(r), nil
		}))
}

// sessions lists or ends the selected sessions on every host.
func (b *Backend) sessions(ctx context.Context, mux *api.Mux, r api.EndSessionsRequest) (api.SessionList, error) {
	if b.Config.Host(b.Self).Role == config.Witness { // a witness must not be able to end a session on a server
		return api.SessionList{}, api.Refusef("wrong-host",
			"host %s is a witness: send the request to a server", b.Self)
	}
	ctx, cancel := context.WithTimeout(ctx, b.Config.Current().Timing.PeerTimeout(sessionsTimeout))
	defer cancel()
	hosts := slices.Concat([]string{b.Self}, b.Cluster.Others())
	found, errs := make([][]api.OpenSession, len(hosts)), make([]error, len(hosts))
	found[0] = mux.Sessions(r)
	var calls sync.WaitGroup
	for i := 1; i < len(hosts); i++ {
		calls.Go(func() { found[i], errs[i] = api.PeerSessions.Call(ctx, b.Cluster.Peer(hosts[i]), r) })
	}
	calls.Wait()
	list := api.SessionList{Sessions: []api.OpenSession{}}
	for i, host := range hosts {
		if errs[i] != nil {
			list.Unreachable = append(list.Unreachable, host)
		}
		for _, s := range found[i] {
			s.Host = host
			list.Sessions = append(list.Sessions, s)
		}
	}
	return list, nil
}
