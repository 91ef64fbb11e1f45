package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"bumpless/appliance/cluster"
	"bumpless/appliance/config"
	"bumpless/appliance/copies"
	"bumpless/appliance/drill/conductor"
	"bumpless/appliance/fencing"
	"bumpless/appliance/guest"
	"bumpless/appliance/loop"
	"bumpless/appliance/moves"
	"bumpless/appliance/observe"
	"bumpless/appliance/observe/streams"
	"bumpless/appliance/orders"
	"bumpless/appliance/recorder"
	"bumpless/appliance/replicas"
	"bumpless/appliance/snapshots"
	"bumpless/ha/agent"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
	"bumpless/migrate/gateway"
	"bumpless/watchdog/sensors"
)

// Node is one host's daemon: its parts, and what connects them.
type Node struct {
	site    config.Site
	self    config.Host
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
	copies   *copies.Host
	moves    *moves.Host
	orders   *orders.Backend
	warnings *observe.Warnings
	recorder *recorder.Recorder
	heard    *streams.Monitor // on the station bus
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
	replicas  *replicas.Keeper  // of this host's guests' disks
	partner   *replicas.Partner // has those of other hosts' guests
}

// Options of a daemon.
type Options struct {
	Site config.Site
	// File that Site was read from: an order may need it to be read again.
	File string
	Host string
	Log  *slog.Logger
	// Release of this program, for records.
	Release string
}

// Run is the daemon; it returns when ctx ends or something it cannot live
// without fails. Guests live on.
func Run(ctx context.Context, o Options) error {
	self, ok := o.Site.Host(o.Host)
	if !ok {
		return fmt.Errorf("run host %s: the site file does not name it", o.Host)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n := &Node{site: o.Site, self: self, timing: timing(o.Site.Timing), log: o.Log.With("host", self.Name), ctx: ctx, stop: cancel}
	if err := n.timing.Validate(); err != nil {
		return err
	}
	if err := guest.KeepOff(self.GuestCPUs); err != nil {
		return fmt.Errorf("run host %s: %w", self.Name, err)
	}
	if err := fencing.LockMemory(); err != nil {
		n.log.Warn("this host may be late when its memory is short", "error", err)
	}
	n.log.Info("start", "site", o.Site.Site, "timing", n.timing.ExplainWaitingPeriod())
	for _, g := range n.site.Guests {
		if err := n.timing.CoversStop(g.BudgetMs); err != nil {
			n.log.Warn("this guest cannot be moved", "guest", g.Name, "why", err)
		}
	}
	if err := n.build(o); err != nil {
		return fmt.Errorf("run host %s: %w", self.Name, err)
	}
	defer n.raft.Close()
	return n.serve(ctx)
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
	n.warnings = observe.NewWarnings(n.log)
	if err := copies.CheckHypervisor(n.self); err != nil {
		return err
	}
	hypervisor := copies.NewHypervisor(n.site, n.self, n.log)
	n.watchdog = fencing.NewWatchdog(fencing.WatchdogOf(n.self.Watchdog, n.site.RunDir, binary, n.timing.WatchdogTimeout), n.timing, n.log)
	n.fences = &fencing.Fences{Ctx: n.ctx, Log: n.log, Hosts: n.site.Hosts, Self: n.self.Name, StateDir: n.site.StateDir, Warn: n.warnings.Set}
	n.fences.Open()
	if n.raft, err = n.openLog(tls, hypervisor); err != nil {
		return err
	}
	n.loop = loop.New(agent.New(agent.Config{Self: n.self.Name, Role: replicated.Role(n.self.Role), Timing: n.timing, Boot: n.machine.boot, Fences: n.fences.Any(), Wakes: n.fences.Wakes(),
		Automation: automation(n.site.Automation)}, loop.Now()))
	n.cluster = cluster.New(cluster.Options{Ctx: n.ctx, Log: n.log, Site: n.site, Self: n.self.Name, Role: replicated.Role(n.self.Role), Timing: n.timing, TLS: tls,
		Raft: n.raft, Loop: n.loop, Boot: n.machine.boot, Hardware: n.machine.hardware, WatchdogTrouble: n.watchdog.Trouble, Warn: n.warnings.Set})
	n.fences.Loop, n.fences.Answers, n.fences.Confirm, n.fences.Term, n.fences.Members = n.loop, n.cluster.Answers, n.raft.Confirm, n.raft.Term, n.raft.Members
	n.fences.SleepAt = func(ctx context.Context, host string) error { return n.cluster.Peer(host).Sleep(ctx) }
	n.buildGuests(hypervisor, binary)
	n.buildRecorder(o)
	n.orders = &orders.Backend{Ctx: n.ctx, Log: n.log, Loop: n.loop, Raft: n.raft, Site: n.site, SiteFile: o.File, Self: n.self.Name, Timing: n.timing,
		Cert: n.certs.files.Cert, Binary: binary, Cluster: n.cluster, Copies: n.copies, Moves: n.moves, Power: n.fences, Observers: orders.Observers{
			CPUs: &copies.CPUComparison{Host: n.copies, Servers: servers(n.site)}, Warnings: n.warnings, Hardware: observe.NewHardware(n.site, n.self, n.machine.boot), Heard: n.heard,
			VCPUs: &observe.VCPUWait{Copies: n.observed}, Beats: &observe.Heartbeats{Copies: n.observed, Socket: hypervisor.HeartbeatSocket, Cycles: cycles(n.site),
				Clock: func(ctx context.Context) string { return sensors.PTPState(ctx, n.self.HealthFixture) }}},
		Recorder: n.recorder}
	n.orders.Conductor = &conductor.Conductor{Ctx: n.ctx, Log: n.log, Loop: n.loop, Raft: n.raft, Site: n.site, Self: n.self.Name, Binary: binary, Orders: n.orders,
		Cluster: n.cluster, Copies: n.copies, Power: n.fences, Recorder: n.recorder, Warn: n.warnings.Set, Hang: n.watchdog.Hang}
	n.recorder.Progress = n.orders.Progress
	return nil
}

// buildGuests: the parts that run guests, and move them.
func (n *Node) buildGuests(hypervisor copies.Hypervisor, binary string) {
	resumeLatencies := &observe.ResumeLatencies{}
	if err := resumeLatencies.Open(filepath.Join(n.site.StateDir, "resume-latency.json")); err != nil {
		n.log.Warn("begin anew: the site's move.resume_latency_ms counts", "error", err)
	}
	n.heard = streams.New(n.site, n.self.BusBridge, n.log)
	n.partner = &replicas.Partner{Self: n.self.Name, RunDir: n.site.RunDir, Hypervisor: hypervisor, ImageTool: guest.ImageTool(n.site.QEMU.Binary), State: n.loop.State}
	n.replicas = &replicas.Keeper{Ctx: n.ctx, Log: n.log, Site: n.site, Self: n.self, Hypervisor: hypervisor, State: n.loop.State, Copies: n.observed,
		Peer: n.cluster.Peer, Say: n.say, Warn: n.warnings.Set}
	n.snapshots = &snapshots.Service{Ctx: n.ctx, Log: n.log, Self: n.self.Name, Servers: servers(n.site), ImageTool: guest.ImageTool(n.site.QEMU.Binary), Hypervisor: hypervisor,
		Cluster: n.cluster, State: n.loop.State, Copies: n.observed, ClockIsRight: snapshots.ClockIsRight}
	n.copies = &copies.Host{ReleaseDisks: n.partner.Release, Ctx: n.ctx, Log: n.log, Loop: n.loop, Site: n.site, Self: n.self, Hypervisor: hypervisor, LeaseTime: n.timing.Lease, MayStart: n.watchdog.MayStart,
		ResumeLatencyMs: func(guest string) int { return resumeLatencies.Keep(guest, n.site.Move.ResumeLatencyMs) }, Peer: n.cluster.Peer, Say: n.say,
		PartnersUnable: func(ctx context.Context, guests []string) map[string]string {
			return n.heard.UnableOf(ctx, n.loop.State(), guests)
		}}
	n.moves = &moves.Host{EndReplica: n.replicas.Suspend, Ctx: n.ctx, Log: n.log, Loop: n.loop, Self: n.self, Site: n.site, Binary: binary,
		PrepareTimeout: n.timing.PrepareTimeout, TLS: n.certs.forGateway,
		LastMoves: func(of func(guest string) bool, last int) []gateway.Result {
			return n.recorder.LastMoves(of, last, time.Now().UnixMilli())
		}, Copies: n.copies, ResumeLatencies: resumeLatencies, Peer: n.cluster.Peer, Order: n.cluster.Order,
		MayStop: func(ctx context.Context, m replicated.Move) error {
			if err := n.snapshots.MayStop(ctx, m.Guest); err != nil {
				return err
			}
			return n.heard.MayStop(ctx, m.Guest, streams.Partners(n.loop.State(), m.Guest), m.Insist, config.Ms(m.BudgetMs))
		}}
}

// observed are the copies of this host as it saw them last.
func (n *Node) observed() []agent.Observed { return n.loop.View().Copies }

// cycles of the guests that have a heartbeat.
func cycles(s config.Site) map[string]time.Duration {
	list := map[string]time.Duration{}
	for _, g := range s.Guests {
		if g.HeartbeatMs > 0 {
			list[g.Name] = config.Ms(g.HeartbeatMs)
		}
	}
	return list
}

func servers(s config.Site) (names []string) {
	for _, h := range s.Hosts {
		if replicated.Role(h.Role) == replicated.Server {
			names = append(names, h.Name)
		}
	}
	return names
}

// armIdle opens the watchdog at start-up when no guest runs here, so that a
// daemon whose watchdog cannot be used fails before it takes any. With guests
// of a former daemon it is left alone: opening pets, and only the right to run
// them allows that.
func (n *Node) armIdle() error {
	alive, err := copies.Alive(n.copies.Hypervisor)
	if err != nil || len(alive) > 0 {
		return err
	}
	return n.watchdog.OpenIdle()
}

// say enters this host's own word into the log. What is refused or lost is said again.
func (n *Node) say(key string, c replicated.Command) {
	c.Version, c.By, c.Boot = replicated.CommandVersion, replicated.Order{Name: n.self.Name, Role: replicated.RoleHost}, n.machine.boot
	n.cluster.CarryProposal(agent.Propose{ProposalKey: key, Command: c})
}
