package cluster

import (
	"context"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
)

// ownLoad is the newest load of this host, which the others learn with each ping.
type ownLoad struct {
	plan.HostLoad
	atMs int64 // by this host's clock; tells one sample from the next
}

// TellLoad of this host to whoever leads.
func (m *Member) TellLoad(ctx context.Context, load plan.HostLoad) {
	m.load.Store(&ownLoad{load, time.Now().UnixMilli()})
	m.Loop.Post(ctx, agent.LoadMeasured{Host: m.Self, Load: load})
}
