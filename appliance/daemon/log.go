package daemon

import (
	"context"
	"crypto/tls"
	"net"
	"path/filepath"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/instances"
	"bumpless/appliance/host/lan"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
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
				n.copies.FollowConfig()
				n.recorder.Presence.FollowPauses(*u.State)
				n.loop.Post(ctx, agent.StateChanged{State: *u.State})
			}
			if u.Leader != nil {
				n.log.Info("leadership", "leads", u.Leader.Leads, "term", u.Leader.Term)
				n.loop.Post(ctx, agent.LeadershipChanged{Leader: u.Leader.Leads, Term: u.Leader.Term})
				if u.Leader.Leads {
					go n.register(ctx)
				}
			}
		}
	}
}

// register enters the site file's hosts and guests into the log, as far as the
// log does not know them.
func (n *Node) register(ctx context.Context) {
	by := replicated.Requester{Name: n.self.Name, Role: replicated.RoleHost, AtMs: time.Now().UnixMilli()}
	for _, h := range n.site.Hosts {
		c := replicated.RegisterHost{Name: h.Name, Role: replicated.Role(h.Role), MemoryMiB: h.MemoryForGuestsMiB, Hypervisor: instances.LogName(h.Hypervisor)}
		if was, known := n.raft.State().Hosts[h.Name]; known && was.Role == c.Role && was.MemoryMiB == c.MemoryMiB && was.Hypervisor == c.Hypervisor {
			continue
		}
		n.enterOwn(ctx, replicated.Command{Version: replicated.CommandVersion, By: by, RegisterHost: &c})
	}
	for _, g := range n.site.Guests {
		c := replicated.RegisterGuest{WantRunning: g.Starts(), GuestSpec: instances.Registration(g)}
		if was, known := n.raft.State().Guests[g.Name]; known && (was.Definition != "" || was.GuestSpec == c.GuestSpec) {
			continue
		}
		n.enterOwn(ctx, replicated.Command{Version: replicated.CommandVersion, By: by, RegisterGuest: &c})
	}
}

func (n *Node) enterOwn(ctx context.Context, c replicated.Command) {
	ctx, cancel := context.WithTimeout(ctx, n.site.Timing.Patience(cluster.ProposeTimeout))
	defer cancel()
	if r, err := n.raft.Propose(ctx, c); err != nil || !r.OK() {
		n.log.Warn("enter the site file into the log", "error", err, "refused", r.Text)
	}
}
