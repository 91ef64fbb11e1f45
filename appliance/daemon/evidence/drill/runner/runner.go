package runner

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/cluster/fencing"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/evidence/drill"
	"bumpless/appliance/daemon/evidence/recorder"
	"bumpless/appliance/daemon/guests/instances"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
)

// UserAPI is the part of the user API that drills call. control.Backend implements it.
type UserAPI interface {
	Status(ctx context.Context) (api.Status, error)
	Move(ctx context.Context, by api.Caller, r api.MoveRequest) (api.Accepted, error)
	Progress(ctx context.Context, r api.OperationRequest, send func(api.Progress)) error
	Fences(ctx context.Context) ([]api.Fence, error)
}

// Deps are the dependencies of a Runner.
type Deps struct {
	Log    *slog.Logger
	Loop   *loop.Loop
	Raft   *raftlog.Log
	Config *config.Live
	Self   string // this host
	Boot   string // ID of the current boot; see replicated.AdmitBoot
	Binary string // path of this program, which link drills run as a separate process

	UserAPI   UserAPI
	Cluster   *cluster.Member
	Instances *instances.Host
	Power     *fencing.Fences
	Recorder  *recorder.Recorder
	Alarms    *alarm.Registry
	// Hang permanently stops petting this host's watchdog, which then resets the host.
	Hang func(reason string)
}

// Runner runs the drills that are requested on this host. It also injects local faults for other hosts' drills.
type Runner struct {
	Deps

	approvals drill.Approvals
	drilling  sync.Mutex // held while a drill runs on this host; guards concluded
	concluded uint64     // number of the last drill that this host ran to its end
}

// New returns a Runner. It panics if a dependency is missing.
func New(d Deps) *Runner { return &Runner{Deps: service.Require(d)} }

// Drill handles api.RunDrill and api.RunDisruptiveDrill.
func (c *Runner) Drill(ctx context.Context, by api.Caller, r api.DrillRequest, send func(api.Progress)) error {
	approved, err := c.awaitApproval(ctx, by, r, send)
	if err != nil {
		return err
	}
	if !c.drilling.TryLock() {
		return api.Refusef("busy", "another drill runs on this host: wait until it has finished")
	}
	defer c.drilling.Unlock()
	return drill.Run(ctx, drillSite{c, c.UserAPI, approved}, by, r, send)
}

// drillSite implements drill.Site for one drill.
type drillSite struct {
	*Runner
	UserAPI
	approved replicated.Requester // the approving user, if the site requires approval
}

var _ drill.Site = drillSite{}

// Status returns the status after catching up with the leader, because a guest may have just been started.
func (c drillSite) Status(ctx context.Context) (api.Status, error) {
	c.Cluster.NewestState(ctx)
	return c.UserAPI.Status(ctx)
}

func (c drillSite) SwitchPower(ctx context.Context, host string, on bool) error {
	return c.Power.Switch(ctx, host, on)
}

func (c drillSite) InjectFault(ctx context.Context, host string, r api.FaultRequest) error {
	if host == c.Self {
		_, err := c.InjectLocalFault(ctx, c.Self, r)
		return err
	}
	_, err := api.PeerInjectFault.Call(ctx, c.Cluster.Peer(host), r)
	return err
}

func (c drillSite) Measurements(
	ctx context.Context, ago time.Duration, guests []string,
) ([]evidence.Host, []evidence.Measurement) {
	return c.Recorder.Measurements(ctx, ago, guests)
}

func (c drillSite) BootTimeout(guest string) time.Duration {
	g, _ := c.Config.Current().Guest(guest)
	return g.BootTimeout()
}

func (c drillSite) Write(ctx context.Context, d evidence.Draft) (evidence.Record, error) {
	if a := c.approved; a.Name != "" {
		d.Record.ApprovedBy = &evidence.User{Name: a.Name, Role: a.Role, Via: a.Via}
	}
	d.Override = recorder.Override(c.Loop.State().Drill.Override)
	return c.Recorder.Write(ctx, d)
}

// InjectLocalFault handles api.PeerInjectFault, which injects a drill's fault on this host. The cluster state must show
// that the calling host runs a drill with that fault. So the fault has passed the gate, and an event names the user
// and the host.
func (c *Runner) InjectLocalFault(ctx context.Context, host string, r api.FaultRequest) (api.Nothing, error) {
	d := c.Loop.State().Drill
	if !d.Injects(host, c.Self, r.Fault, r.Guest) {
		d = c.Cluster.NewestState(ctx).Drill
	}
	if !d.Injects(host, c.Self, r.Fault, r.Guest) {
		return api.Nothing{}, api.Refusef("permission-denied",
			"host %s runs no drill with the fault %.40q on host %s", host, r.Fault, c.Self)
	}
	by := d.RequestedBy
	c.Log.Warn("injecting a fault for a drill", "fault", r.Fault, "guest", r.Guest, "by", by.Name, "role", by.Role,
		"from", host)
	self, _ := c.Config.Current().Host(c.Self)
	switch r.Fault {
	case "lan_a":
		return api.Nothing{}, c.takeLANDown(ctx, 0, self.LanA, r.Seconds)
	case "lan_b":
		return api.Nothing{}, c.takeLANDown(ctx, 1, self.LanB, r.Seconds)
	case "hang":
		c.Hang("a drill by " + by.Name)
		return api.Nothing{}, nil
	case "failover":
		g := c.Loop.State().Guests[r.Guest]
		if g.Owner != c.Self {
			return api.Nothing{}, api.Refusef(replicated.NotRunning,
				"guest %.80q does not run on host %s", r.Guest, c.Self)
		}
		c.Instances.KillGuest(context.WithoutCancel(ctx), agent.KillGuest{
			Guest: g.Name,
			Epoch: g.Instance,
			Why:   "a drill by " + by.Name,
		})
		return api.Nothing{}, nil
	}
	return api.Nothing{}, errors.New("unknown fault " + r.Fault)
}

// takeLANDown disables one of this host's two LANs. It first waits until the other LAN works, since the drill may only
// just have enabled that one again.
func (c *Runner) takeLANDown(ctx context.Context, lan int, address string, seconds int) error {
	hosts := c.Loop.State().Hosts
	mayFail := func() bool {
		return drill.LANMayFail(lan,
			slices.DeleteFunc(c.Cluster.Paths(), func(to api.HostPaths) bool {
				return !hosts[to.Host].HasVote() || hosts[to.Host].Sleep == plan.Asleep
			}))
	}
	for end := clock.Now() + drill.ReconnectTimeout; !mayFail() && clock.Now() < end &&
		clock.Pause(ctx, 100*time.Millisecond); {
	}
	if !mayFail() {
		return api.Refusef("not-redundant",
			"without that LAN, host %s would not reach a majority of the hosts: check whether another drill is running",
			c.Self)
	}
	return drill.TakeLinkDown(c.Binary, address, seconds)
}
