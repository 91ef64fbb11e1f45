package cluster

import (
	"context"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
)

// ownLoad is this host's latest load sample. Other hosts receive it in ping responses.
type ownLoad struct {
	plan.HostLoad
	atMs int64 // time of the sample on this host's clock; identifies the sample
}

// PublishLoad publishes this host's load to the local agent and, through ping responses, to the leader.
func (m *Member) PublishLoad(ctx context.Context, load plan.HostLoad) {
	m.load.Store(&ownLoad{load, time.Now().UnixMilli()})
	m.Loop.Post(ctx, agent.LoadMeasured{Host: m.Self, Load: load})
}
