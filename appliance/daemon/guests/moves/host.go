package moves

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/guests/instances"
	"bumpless/appliance/daemon/service"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
)

// Deps are the dependencies of a Host.
type Deps struct {
	Log    *slog.Logger
	Loop   *loop.Loop
	Self   string // name of this host
	Config *config.Live
	Binary string // path of this program, which also runs as the migrator
	// PrepareLimit returns how long the agent waits for a destination to be ready.
	PrepareLimit    func() time.Duration
	TLS             func() link.Files
	Instances       *instances.Host
	ResumeLatencies *ResumeLatencies
	// BeforeStop is called just before a move stops a guest. An error refuses the move. It is nil except in tests.
	BeforeStop func(context.Context) error `dep:"optional"`
	// MayStop returns nil once the guest may be stopped for the move. That requires that its redundant partners work,
	// and that no protection event is being retransmitted on the station bus. It may block for several seconds.
	MayStop func(context.Context, replicated.Move) error
	// LastMoves returns the results of the last n moves of the matching guests that ended after the Unix time
	// sinceMs, from the signed records.
	LastMoves func(of func(guest string) bool, n int, sinceMs int64) []migratorapi.Result
	Replicas  Replicas
	// Latch raises an alarm for an event that is already over.
	Latch func(api.Alarm)
	// Peer returns the API client for another host's daemon.
	Peer func(host string) *rpc.Client
	// Submit proposes a Raft command on behalf of a user.
	Submit func(context.Context, replicated.Command) error
}

// Host runs the migrators for the moves from and to this host.
type Host struct {
	Deps

	tasks     service.Tasks
	migrators migrators
	beginning sync.Map // by ID: a channel that is closed when the source's migrator has been started
	copying   sync.Map // the IDs of the moves for which awaitDisks is in progress
	expected  expected
	Progress  ProgressHub
	grace     time.Duration // replaces abortGrace in tests
}

// New returns a Host. It panics if a dependency is missing.
func New(d Deps) *Host { return &Host{Deps: service.Require(d)} }

// Run waits until ctx ends, and then ends the goroutines that supervise migrators. The processes keep
// running.
func (h *Host) Run(ctx context.Context) error { return h.tasks.Run(ctx) }

// Abandon detaches from all migrators at shutdown. Each then rolls back its move, unless the guest has
// already been handed over to the destination.
func (h *Host) Abandon() { h.migrators.abandon() }

// AllowStop carries out agent.AllowStop.
func (h *Host) AllowStop(a agent.AllowStop) {
	if g := h.migrators.get(a.Move); g != nil {
		g.Send("go") // if the migrator has died, followMigrator reports that
	}
}
