package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/control"
	"bumpless/appliance/daemon/drill/runner"
	"bumpless/appliance/daemon/fencing"
	"bumpless/appliance/daemon/instances"
	"bumpless/appliance/daemon/loop"
	"bumpless/appliance/daemon/monitor"
	"bumpless/appliance/daemon/moves"
	"bumpless/appliance/daemon/recorder"
	"bumpless/appliance/daemon/replication"
	"bumpless/appliance/daemon/siteconfig"
	"bumpless/appliance/daemon/snapshots"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/stationbus"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
	"bumpless/migrate/gatewayapi"
	"bumpless/watchdog/sensors"
)

// Node is one host's daemon: its parts, and what connects them.
type Node struct {
	config  *siteconfig.Store
	site    config.Site // as at the start: only for what cannot change while the daemon runs
	self    config.Host // likewise
	timing  agent.Timing
	log     *slog.Logger
	ctx     context.Context // ends with the daemon
	stop    context.CancelFunc
	machine machine
	certs   *certificates
	jobs    inFlight

	raft *raftlog.Log
	loop *loop.Loop
	power
	cluster  *cluster.Member
	copies   *instances.Host
	moves    *moves.Host
	orders   *control.Backend
	alarms   *alarm.Registry
	recorder *recorder.Recorder
	heard    *stationbus.Monitor // on the station bus
	guestDisks
}

// power are the parts that reset hosts: this one, and others.
type power struct {
	watchdog *fencing.Watchdog
	fences   *fencing.Fences
}

// guestDisks are the parts that care for what guests keep on disks.
type guestDisks struct {
	snapshots *snapshots.Service
	replicas  *replication.Keeper  // of this host's guests' disks
	partner   *replication.Partner // has those of other hosts' guests
}

// Options of a daemon.
type Options struct {
	// HostFile is the path of the host's local file.
	HostFile string
	Host     string
	Log      *slog.Logger
	// Release of this program, for records.
	Release string
	// Frontends run beside the daemon and use its API in the same process.
	Frontends []Frontend
}

// Frontend serves one interface for people or programs until ctx ends.
type Frontend func(ctx context.Context, cfg *config.Live, self string, mux *api.Mux, log *slog.Logger)

// Run is the daemon; it returns when ctx ends or something it cannot live
// without fails. Guests live on.
func Run(ctx context.Context, o Options) error {
	log := o.Log.With("host", o.Host)
	alarms := alarm.NewRegistry(o.Host, log)
	store, err := siteconfig.Open(ctx, siteconfig.Options{HostFile: o.HostFile, Self: o.Host, Fetch: fetchConfig, Alarms: alarms, Log: log})
	if err != nil {
		return fmt.Errorf("run host %s: %w", o.Host, err)
	}
	site, self := store.Current().Site, store.Host(o.Host)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n := &Node{config: store, site: site, self: self, timing: siteconfig.AgentTiming(site.Timing), log: log, alarms: alarms, ctx: ctx, stop: cancel}
	if err := n.timing.Validate(); err != nil {
		return err
	}
	if err := qemu.KeepOff(self.GuestCPUs); err != nil {
		return fmt.Errorf("run host %s: %w", self.Name, err)
	}
	if err := fencing.LockMemory(); err != nil {
		n.log.Warn("this host may be late when its memory is short", "error", err)
	}
	n.log.Info("start", "site", site.Site, "revision", site.Revision, "timing", n.timing.ExplainFailoverDelay())
	for _, g := range n.site.Guests {
		if err := n.timing.CoversStop(g.BudgetMs); err != nil {
			n.log.Warn("this guest cannot be moved", "guest", g.Name, "reason", err)
		}
	}
	if err := n.build(o); err != nil {
		return fmt.Errorf("run host %s: %w", self.Name, err)
	}
	defer n.raft.Close()
	return n.serve(ctx, o.Frontends)
}

// build the parts. What a part needs of a later one, it is given as a function.
func (n *Node) build(o Options) error {
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(n.site.RunDir, 0o700); err != nil {
		return fmt.Errorf("make the run directory: %w", err)
	}
	if n.machine, err = thisMachine(n.site.RunDir); err != nil {
		return err
	}
	n.certs = certificatesOf(n.site, n.self.Name)
	tls, err := n.certs.files.LoadRevoking(n.certs.isRevoked)
	if err != nil {
		return err
	}
	if err := instances.CheckHypervisor(n.self); err != nil {
		return err
	}
	hypervisor := instances.NewHypervisor(n.config.Live, n.self.Name, n.log)
	n.watchdog = fencing.NewWatchdog(fencing.WatchdogOf(n.self.Watchdog, n.site.RunDir, binary, n.timing.WatchdogTimeout), n.timing, n.log)
	n.fences = &fencing.Fences{Ctx: n.ctx, Log: n.log, Config: n.config.Live, Self: n.self.Name, Alarms: n.alarms}
	if n.raft, err = n.openLog(tls, hypervisor); err != nil {
		return err
	}
	n.loop = loop.New(agent.New(agent.Config{Self: n.self.Name, Role: replicated.Role(n.self.Role), Timing: n.timing, Boot: n.machine.boot, Fences: n.fences.Any(), Wakes: n.fences.Wakes(),
		Automation: automation(n.site.Automation)}, clock.Now()))
	n.cluster = cluster.New(cluster.Options{Ctx: n.ctx, Log: n.log, Config: n.config.Live, Self: n.self.Name, Role: replicated.Role(n.self.Role), Timing: n.timing, TLS: tls,
		Raft: n.raft, Loop: n.loop, Boot: n.machine.boot, Hardware: n.machine.hardware, WatchdogTrouble: n.watchdog.Trouble, Alarms: n.alarms})
	n.fences.Loop, n.fences.Answers, n.fences.Confirm, n.fences.Term, n.fences.Members = n.loop, n.cluster.Answers, n.raft.Confirm, n.raft.Term, n.raft.Members
	n.fences.SleepAt = func(ctx context.Context, host string) error {

		_, err := api.PeerSleep.Call(ctx, n.cluster.Peer(host), api.Nothing{})
		return err

	}
	n.buildGuests(hypervisor, binary)
	n.buildRecorder(o)
	n.orders = &control.Backend{Ctx: n.ctx, Log: n.log, Loop: n.loop, Raft: n.raft, Config: n.config.Live, Self: n.self.Name, Timing: n.timing,
		Cert: n.certs.files.Cert, Binary: binary, Cluster: n.cluster, Copies: n.copies, Moves: n.moves, Power: n.fences, Observers: control.Observers{
			CPUs: &instances.CPUComparison{Host: n.copies}, Alarms: n.alarms, Hardware: monitor.NewHardware(n.config.Live, n.self.Name, n.machine.boot, func(ctx context.Context, h plan.Health) { n.loop.Post(ctx, agent.HealthObserved{Health: h}) }), Heard: n.heard,
			VCPUs: &monitor.VCPUWait{Copies: n.observed}, Beats: monitor.NewHeartbeats(n.config.Live, n.observed, hypervisor.HeartbeatSocket, func(ctx context.Context) string { return sensors.PTPState(ctx, n.self.HealthFixture) })},
		Recorder: n.recorder}
	n.orders.Runner = &runner.Runner{Ctx: n.ctx, Log: n.log, Loop: n.loop, Raft: n.raft, Config: n.config.Live, Self: n.self.Name, Binary: binary, Orders: n.orders,
		Cluster: n.cluster, Copies: n.copies, Power: n.fences, Recorder: n.recorder, Alarms: n.alarms, Hang: n.watchdog.Hang}
	n.recorder.Progress = n.orders.Progress
	return nil
}

// buildGuests: the parts that run guests, and move them.
func (n *Node) buildGuests(hypervisor vm.Hypervisor, binary string) {
	resumeLatencies := &moves.ResumeLatencies{}
	if err := resumeLatencies.Open(filepath.Join(n.site.StateDir, "resume-latency.json")); err != nil {
		n.log.Warn("begin anew: the site's move.resume_latency_ms counts", "error", err)
	}
	n.heard = stationbus.NewMonitor(n.config.Live, n.self.Name, n.log)
	n.partner = &replication.Partner{Self: n.self.Name, Config: n.config.Live, Hypervisor: hypervisor, State: n.loop.State}
	n.replicas = &replication.Keeper{Ctx: n.ctx, Log: n.log, Config: n.config.Live, Self: n.self.Name, Hypervisor: hypervisor, State: n.loop.State, Copies: n.observed,
		Peer: n.cluster.Peer, Say: n.say, Alarms: n.alarms}
	n.snapshots = &snapshots.Service{Ctx: n.ctx, Log: n.log, Self: n.self.Name, Config: n.config.Live, Hypervisor: hypervisor,
		Cluster: n.cluster, State: n.loop.State, Copies: n.observed, ClockIsRight: snapshots.ClockIsRight}
	n.copies = instances.New(instances.Deps{ReleaseDisks: n.partner.Release, Ctx: n.ctx, Log: n.log, Loop: n.loop, Config: n.config.Live, Self: n.self.Name, Hypervisor: hypervisor, LeaseTime: n.timing.Lease, MayStart: n.watchdog.MayStart,
		ResumeLatencyMs: func(guest string) int { return resumeLatencies.Keep(guest, n.config.Current().Move.ResumeLatencyMs) }, Peer: n.cluster.Peer, Say: n.say,
		PartnersNotReady: func(ctx context.Context, guests []string) map[string]string {
			return n.heard.UnableOf(ctx, n.loop.State(), guests)
		}})
	n.moves = &moves.Host{EndReplica: n.replicas.Suspend, Ctx: n.ctx, Log: n.log, Loop: n.loop, Self: n.self.Name, Config: n.config.Live, Binary: binary,
		PrepareTimeout: n.timing.PrepareTimeout, TLS: n.certs.forGateway,
		LastMoves: func(of func(guest string) bool, last int) []gatewayapi.Result {
			return n.recorder.LastMoves(of, last, time.Now().UnixMilli())
		}, Copies: n.copies, ResumeLatencies: resumeLatencies, Peer: n.cluster.Peer, Order: n.cluster.Order,
		MayStop: func(ctx context.Context, m replicated.Move) error {
			if err := n.snapshots.MayStop(ctx, m.Guest); err != nil {
				return err
			}
			return n.heard.MayStop(ctx, m.Guest, stationbus.Partners(n.loop.State(), m.Guest), m.Force, config.Ms(m.BudgetMs))
		}}
}

// observed are the copies of this host as it saw them last.
func (n *Node) observed() []agent.Observed { return n.loop.View().Instances }

// armIdle opens the watchdog at start-up when no guest runs here, so that a
// daemon whose watchdog cannot be used fails before it takes any. With guests
// of a former daemon it is left alone: opening pets, and only the right to run
// them allows that.
func (n *Node) armIdle() error {
	alive, err := instances.Alive(n.copies.Hypervisor)
	if err != nil || len(alive) > 0 {
		return err
	}
	return n.watchdog.OpenIdle()
}

// say enters this host's own word into the log. What is refused or lost is said again.
func (n *Node) say(key string, c replicated.Command) {
	c.Version, c.By, c.Boot = replicated.CommandVersion, replicated.Requester{Name: n.self.Name, Role: replicated.RoleHost}, n.machine.boot
	n.cluster.CarryProposal(agent.Propose{ProposalKey: key, Command: c})
}
