package cluster

import (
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
func (m *Member) TellLoad(load plan.HostLoad) {
	m.load.Store(&ownLoad{load, time.Now().UnixMilli()})
	m.Loop.Post(m.Ctx, agent.LoadMeasured{Host: m.Self, Load: load})
}
