package cluster

import (
	"crypto/tls"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
	"bumpless/watchdog/health"
)

// Deps are the dependencies of a Member.
type Deps struct {
	// Observe returns whether the protection function of each guest in the given state works. It uses only host reports
	// that are at most maxAge old.
	Observe func(s replicated.State, maxAge time.Duration) replicated.Observations

	Log    *slog.Logger
	Config *config.Live
	Self   string // this host
	Role   replicated.Role
	TLS    *tls.Config
	Raft   *raftlog.Log
	Loop   *loop.Loop
	// Boot is the ID of the current boot. Hardware returns the machine's permanent MAC addresses.
	// See replicated.AdmitBoot.
	Boot     string
	Hardware func() []string
	// Sensors returns this host's latest hardware report and its time, if there is one.
	Sensors func() (_ health.Report, at time.Time, known bool)
	// WatchdogErr returns the error that prevents petting this host's watchdog, or nil.
	WatchdogErr func() error
	Alarms      *alarm.Registry
}

// Member represents this host in the cluster and communicates with the other hosts.
type Member struct {
	Deps
	peers         peers
	gate          *commandGate
	leases        leaseWaiters
	load          atomic.Pointer[ownLoad]
	neighbours    neighbours
	readings      sync.Map // host -> reading
	pathHistory   pathHistory
	datagramPaths datagramPaths

	// leaseFailing is true while lease requests get no response, so that only changes are logged.
	leaseFailing atomic.Bool
}

// New returns a Member. The Raft log must be open. New panics if a dependency is missing.
func New(d Deps) *Member {
	m := &Member{Deps: service.Require(d)}
	m.neighbours.answered(clock.Now()) // no request was unanswered before this daemon started
	m.gate = m.newCommandGate()
	m.Alarms.Contribute(m.report)
	return m
}

// timing returns the timing of the current configuration.
func (m *Member) timing() agent.Timing { return m.Config.Current().Timing.Agent() }
