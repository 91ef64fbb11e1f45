package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/monitor"
	"bumpless/appliance/host/lan"
	"bumpless/ha/replicated"
)

// serve runs everything until ctx ends.
func (n *Node) serve(ctx context.Context, frontends []Frontend) error {
	failed := make(chan error, 4)
	mux, err := n.mux()
	if err != nil {
		return err
	}
	server, err := n.listen(mux, failed)
	if err != nil {
		return err
	}
	defer server.Close()
	// As late as can be: from here on the host is reset unless it is petted.
	if err := n.armIdle(); err != nil {
		return err
	}
	var wait sync.WaitGroup
	wait.Go(func() { n.loop.Run(ctx, n.timing.PetInterval/2, n.watchdog.Beat("loop"), n.do) })
	wait.Go(func() { n.watchdog.Run(ctx) })
	wait.Go(func() { n.followLog(ctx) })
	wait.Go(func() { _ = n.config.Run(ctx) })
	wait.Go(func() { _ = n.config.Bootstrap(ctx, n.raft) })
	wait.Go(func() { n.fences.Run(ctx) })
	if replicated.Role(n.self.Role) == replicated.Server {
		wait.Go(n.copies.ObserveRegularly)
		wait.Go(n.copies.PlugInRegularly)
		go n.copies.Reserve(ctx)
		wait.Go(n.copies.KeepVariables)
		wait.Go(func() { n.replicas.Run(ctx) })
		wait.Go(func() { n.snapshots.Run(ctx) })
		bus := monitor.NewBridges(n.copies.Bridges, func() string { return n.config.Host(n.self.Name).BusBridge }, n.copies.OnBridge, n.alarms, n.log)
		wait.Go(func() { bus.Keep(ctx) })
		wait.Go(func() { n.heard.Run(ctx) })
		wait.Go(func() { n.orders.Beats.Run(ctx) })
		go bus.Listen(ctx) // it may listen for a second when the daemon ends
	}
	n.watchSources(ctx)
	go n.recorder.Presence.Run(ctx)
	go n.recorder.Run(ctx) // none of them is waited for: they may ask other hosts when the daemon ends
	go n.recorder.CatchUp(ctx)
	go n.orders.RunSchedule(ctx)
	go n.orders.EndOrphanedDrills(ctx)
	go n.recorder.TellCosts(ctx)
	go n.orders.CheckMoves(ctx)
	wait.Go(func() { n.cluster.WatchNeighbours(ctx) })
	wait.Go(func() { n.cluster.WatchLeadership(ctx) })
	for _, serve := range frontends {
		wait.Go(func() { serve(ctx, n.config.Live, n.self.Name, mux, n.log) })
	}
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	n.moves.Abandon()
	n.handOver()
	n.stop()
	server.Close()
	if !within(endWait, func() { wait.Wait(); n.jobs.wait.Wait() }) {
		n.log.Warn("the daemon ends although a part of it still runs", "waited", endWait)
	}
	return err
}

// Bounds of an end in order. Nobody pets meanwhile: together they stay below
// the watchdog's usual 4 s, so that a restart of the daemon is no reset.
const (
	handOverWait = time.Second
	endWait      = 2 * time.Second
)

// handOver gives the leadership away, so that the others need no election.
func (n *Node) handOver() {
	if n.raft.Leader() != n.self.Name {
		return
	}
	if !within(handOverWait, func() {
		if err := n.raft.StepDown(); err != nil {
			n.log.Info("the other hosts will elect a leader", "error", err)
		}
	}) {
		n.log.Warn("the leadership was not taken over in time", "waited", handOverWait)
	}
}

// within tells whether f ended in that time; it runs on if not.
func within(limit time.Duration, f func()) bool {
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}

// listen opens the control API at the unix socket, and at each address as soon as this
// machine has it.
func (n *Node) listen(mux *api.Mux, failed chan<- error) (*rpc.Server, error) {
	server := rpc.NewServer(n.self.Name, mux, n.log.With("part", "api"))
	server.Revoking(n.certs.isRevoked)
	tlsConfig, err := n.certs.files.LoadRevoking(n.certs.isRevoked)
	if err != nil {
		return nil, err
	}
	path := config.SocketPath(n.site)
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("make the control socket: %w", err)
	}
	local, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("make the control socket: %w", err)
	}
	go func() { failed <- server.Serve(local, nil) }()
	remote, err := lan.Listen(lan.WithPort(n.self.ControlAddresses(), n.self.APIPort), n.log.With("part", "api"))
	if err != nil {
		server.Close()
		return nil, fmt.Errorf("listen for the control API: %w", err)
	}
	go func() { failed <- server.Serve(remote, tlsConfig) }()
	return server, nil
}
