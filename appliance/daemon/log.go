package daemon

import (
	"context"
	"crypto/tls"
	"net"
	"path/filepath"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/instances"
	"bumpless/appliance/host/lan"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/raftlog"
)

func (n *Node) openLog(tls *tls.Config, hypervisor vm.Hypervisor) (*raftlog.Log, error) {
	cfg := raftlog.Config{ID: n.self.Name, Dir: filepath.Join(n.site.StateDir, "raft"), Hardware: n.machine.hardware(),
		Guests: func() ([]string, error) { return instances.Alive(hypervisor) },
		TLS:    tls, Logger: n.log.With("part", "raft"), Election: config.Ms(n.site.Timing.ElectionMs)}
	for _, h := range n.site.Hosts {
		cfg.Peers = append(cfg.Peers, raftlog.Peer{ID: h.Name, Addresses: lan.WithPort(h.ControlAddresses(), h.RaftPort)})
	}
	l, err := lan.Listen(lan.WithPort(n.self.ControlAddresses(), n.self.RaftPort), cfg.Logger)
	if err != nil {
		return nil, err
	}
	cfg.Listeners = []net.Listener{l}
	return raftlog.Open(cfg)
}

// followLog brings the replicated state and leadership to the loop.
func (n *Node) followLog(ctx context.Context) {
	var applied *config.Snapshot
	updates, cancel := n.raft.Subscribe()
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return
		case u, open := <-updates:
			if !open {
				return
			}
			if u.State != nil {
				if n.certs.note(u.State.Revocations) {
					n.raft.Reconnect() // its connections may have been made with the revoked certificate
				}
				n.config.Follow(*u.State) // first: the actions for this state need its configuration
				if s := n.config.Current(); s != applied {
					applied = s
					n.applyConfig(ctx, s)
				}
				n.recorder.Presence.FollowPauses(*u.State)
				n.loop.Post(ctx, agent.StateChanged{State: *u.State})
			}
			if u.Leader != nil {
				n.log.Info("leadership", "leads", u.Leader.Leads, "term", u.Leader.Term)
				n.loop.Post(ctx, agent.LeadershipChanged{Leader: u.Leader.Leads, Term: u.Leader.Term})
			}
		}
	}
}

// applyConfig passes a new configuration to the parts that must have it before the agent acts on it.
func (n *Node) applyConfig(ctx context.Context, s *config.Snapshot) {
	n.copies.FollowConfig()
	n.loop.Post(ctx, agent.SettingsChanged{Fences: n.fences.Any(), Wakes: n.fences.Wakes(), Automation: automation(s.Automation)})
}
