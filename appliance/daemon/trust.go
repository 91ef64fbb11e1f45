package daemon

import (
	"context"
	"maps"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/identity/trust"
	"bumpless/ha/agent"
)

// enforceTrust returns the service that ends the connections of revoked certificates and removed hosts.
func (d *Daemon) enforceTrust(server *apiServer) func(context.Context) error {
	return func(ctx context.Context) error {
		return d.trust.Enforce(ctx, d.raft, trust.Connections{
			Recheck:    server.recheck,
			Disconnect: func(host string) { d.disconnect(ctx, host) },
		})
	}
}

// answerGrace lets a leader still answer the request that has revoked its certificate.
const answerGrace = time.Second

// disconnect closes this host's Raft connections, its requests to the given host, and its migrations with that host.
func (d *Daemon) disconnect(ctx context.Context, host string) {
	d.raft.Reconnect()
	time.AfterFunc(answerGrace, d.cluster.Peer(host).Disconnect)
	s := d.raft.State()
	for _, m := range slices.AppendSeq(slices.Collect(maps.Values(s.Moves)), maps.Values(s.Standbys)) {
		if m.From == host && m.To == d.self.Name || m.From == d.self.Name && m.To == host {
			d.moves.AbortMove(ctx, agent.AbortMove{Move: m.ID, Why: "a certificate of host " + host + " is revoked"})
		}
	}
}

// rejection returns the source of the alarm that the other hosts refuse this host.
func (d *Daemon) rejection() trust.Rejection {
	return trust.Rejection{
		Isolated: func() bool { return d.raft.Leader() == "" },
		Others:   d.cluster.Others,
		Peer:     func(host string) api.Conn { return d.cluster.Peer(host) },
	}
}
