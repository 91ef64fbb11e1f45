package cluster

import (
	"context"
	"crypto/tls"
	"log/slog"
	"sync/atomic"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/daemon/loop"
	"bumpless/ha/agent"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
)

// Options of a Member.
type Options struct {
	Ctx    context.Context // ends with the daemon
	Log    *slog.Logger
	Config *config.Live
	Self   string // this host
	Role   replicated.Role
	Timing agent.Timing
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
	Options
	peers      peers
	gate       *orderGate
	leases     leaseDesk
	load       atomic.Pointer[ownLoad]
	neighbours neighbours
}

// New Member; its log is open.
func New(o Options) *Member {
	m := &Member{Options: o}
	m.gate = m.newOrderGate()
	return m
}
