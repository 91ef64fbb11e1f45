package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/guests/instances"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/host/lan"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
	"bumpless/migrate/listener"
)

func (d *Daemon) openLog(tls *tls.Config, hypervisor vm.Hypervisor) (*raftlog.Log, error) {
	cfg := raftlog.Config{
		ID:       d.self.Name,
		Dir:      filepath.Join(d.site.StateDir, "raft"),
		Hardware: d.machine.hardware(),
		Boot:     d.machine.boot,
		Guests:   func() ([]string, error) { return instances.Alive(hypervisor) },
		TLS:      tls,
		Logger:   d.log.With("part", "raft"),
		Election: config.Ms(d.site.Timing.ElectionMs),
	}
	for _, h := range d.site.Hosts {
		cfg.Peers = append(cfg.Peers, raftlog.Peer{
			ID:        h.Name,
			Addresses: lan.WithPort(h.ControlAddresses(), config.RaftPort),
			LANs:      len(h.Addresses()),
		})
	}
	addresses := lan.WithPort(d.self.ControlAddresses(), config.RaftPort)
	l, err := lan.Listen(addresses, cfg.Logger)
	if err != nil {
		return nil, err
	}
	guard := &listener.Guard{Report: func(r listener.Refusals) {
		cfg.Logger.Warn(r.String())
		api.EnterRefusedConnections(d.trail.Load(), "raft", r.Count, r.From, r.Reason)
	}}
	cfg.Listeners, cfg.Serve = []net.Listener{l}, guard.Serve
	if cfg.Sockets, err = lan.ListenPackets(addresses, cfg.Logger); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return raftlog.Open(cfg)
}

// followLog forwards changes of the cluster state and of the leadership from Raft to the agent loop.
func (d *Daemon) followLog(ctx context.Context) {
	var applied *config.Snapshot
	updates, cancel := d.raft.Subscribe()
	defer cancel()
	var (
		state replicated.State
		again <-chan time.Time
	)
	follow := func() {
		// apply the configuration first, because the agent's actions for this state need it
		screened := d.config.Follow(state)
		d.trust.Follow(screened)
		if s := d.config.Current(); s != applied {
			applied = s
			d.applyConfig(ctx, s)
		}
		d.presence.FollowEpochs(screened)
		d.loop.Post(ctx, agent.StateChanged{State: screened})
		again = d.config.Again()
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-again:
			follow()
		case <-d.raft.LeaderChanged():
			d.loop.Wake()
		case u, open := <-updates:
			if !open {
				return
			}
			if u.Log != nil {
				d.loop.Post(ctx, agent.LogChanged{Log: *u.Log})
			}
			if u.State != nil {
				state = *u.State
				follow()
			}
			if u.Leader != nil {
				d.log.Info("leadership", "leads", u.Leader.Leads, "term", u.Leader.Term)
				d.loop.Post(ctx, agent.LeadershipChanged{Leader: u.Leader.Leads, Term: u.Leader.Term})
				if term := u.Leader.Term; u.Leader.Leads {
					d.actions.run(fmt.Sprint("silences/", term),
						func(ctx context.Context) { d.cluster.LearnSilences(ctx, term) })
				}
			}
		}
	}
}

// applyConfig passes a new configuration to the parts that must have it before the agent acts on it.
func (d *Daemon) applyConfig(ctx context.Context, s *config.Snapshot) {
	d.instances.FollowConfig()
	d.loop.Post(ctx, agent.SettingsChanged{
		Fences:     d.fences.Any(),
		Wakes:      d.fences.Wakes(),
		Automation: automation(s.Automation),
	})
}

// followElectionTimeout gives Raft the configured election timeout until ctx ends.
func (d *Daemon) followElectionTimeout(ctx context.Context) {
	for c := range d.config.Watch(ctx) {
		d.raft.SetElection(config.Ms(c.Timing.ElectionMs))
	}
}

// keepNeighbours applies lan.KeepNeighbours to this host's addresses until ctx ends. It repeats that, because an
// interface may appear later or be recreated.
func (d *Daemon) keepNeighbours(ctx context.Context) {
	logged := false
	for more := true; more; more = clock.Tick(ctx, 10*time.Second) {
		for _, address := range d.self.ControlAddresses() {
			if err := lan.KeepNeighbours(address); err != nil && !logged {
				logged = true
				d.log.Warn("a flapping link may cost this host its lease; set this file to 0", "error", err)
			}
		}
	}
}
