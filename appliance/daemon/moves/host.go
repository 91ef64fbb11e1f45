package moves

import (
	"context"
	"log/slog"
	"time"

	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/instances"
	"bumpless/appliance/daemon/loop"
	"bumpless/appliance/daemon/service"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/link"
)

// Deps are the dependencies of a Host.
type Deps struct {
	Log    *slog.Logger
	Loop   *loop.Loop
	Self   string // name of this host
	Config *config.Live
	Binary string // this program, for gateways
	// PrepareTimeout of the agent: a destination is not waited for any longer.
	PrepareTimeout  time.Duration
	TLS             func() link.Files
	Copies          *instances.Host
	ResumeLatencies *ResumeLatencies
	// MayStop returns nil when the guest may be stopped for the move: its partners are able to
	// trip, and no event is being repeated. It may wait for some seconds.
	MayStop func(context.Context, replicated.Move) error
	// LastMoves of some guests, at most n; from the site's records.
	LastMoves func(of func(guest string) bool, n int) []gatewayapi.Result
	// EndReplica ends the mirror of the guest's disks to another host: a move has its own.
	EndReplica func(ctx context.Context, guest string) error
	// Peer is the client of another host's daemon.
	Peer func(host string) *rpc.Client
	// Order enters a person's command into the log.
	Order func(context.Context, replicated.Command) error
}

// Host runs the gateways of this host's moves.
type Host struct {
	Deps

	tasks    service.Tasks
	gateways gateways
	expected expected
	Progress ProgressHub
}

// New returns a Host. It panics if a dependency is missing.
func New(d Deps) *Host { return &Host{Deps: service.Require(d)} }

// Run waits until ctx ends, and then ends the goroutines that follow gateways. The gateways are not affected.
func (h *Host) Run(ctx context.Context) error { return h.tasks.Run(ctx) }

// Abandon lets go of all gateways: one that has not committed rolls back.
func (h *Host) Abandon() { h.gateways.abandon() }

// AllowStop carries out agent.AllowStop.
func (h *Host) AllowStop(a agent.AllowStop) {
	if g := h.gateways.get(a.Move); g != nil {
		g.Say("go") // one that died is reported by its end
	}
}
