package cluster

import (
	"crypto/tls"
	"log/slog"
	"sync/atomic"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/daemon/loop"
	"bumpless/appliance/daemon/service"
	"bumpless/ha/agent"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
)

// Deps are the dependencies of a Member.
type Deps struct {
	Log    *slog.Logger
	Config *config.Live
	Self   string // this host
	Role   replicated.Role
	TLS    *tls.Config
	Raft   *raftlog.Log
	Loop   *loop.Loop
	// Boot is this boot's id, Hardware lists the machine's permanent addresses: see
	// replicated.AdmitBoot.
	Boot     string
	Hardware func() []string
	// WatchdogTrouble says why this host's watchdog does not take its pets, or nil.
	WatchdogTrouble func() error
	Alarms          *alarm.Registry
}

// Member is this host among the site's hosts.
type Member struct {
	Deps
	peers      peers
	gate       *orderGate
	leases     leaseDesk
	load       atomic.Pointer[ownLoad]
	neighbours neighbours
}

// New returns a Member. The Raft log must be open. New panics if a dependency is missing.
func New(d Deps) *Member {
	m := &Member{Deps: service.Require(d)}
	m.gate = m.newOrderGate()
	return m
}

// timing returns the timing of the current configuration.
func (m *Member) timing() agent.Timing { return m.Config.Current().Timing.Agent() }
