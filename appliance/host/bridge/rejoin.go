package bridge

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"bumpless/appliance/host/clock"
	"bumpless/iec61850/ether"
)

// Guest describes how a guest on this host is attached to the bridge.
type Guest struct {
	Name    string
	Tap     string // the guest's interface, which should be a port of the bridge
	Address ether.Addr
	VLAN    int // see JoinVLAN
	Running bool
}

// Keeper watches a bridge and reports its problems. It reattaches guests whose tap has left the bridge, for example
// because the bridge was recreated or the network was restarted.
type Keeper struct {
	Bridge string
	Guests func() []Guest // returns the guests that currently have a tap
	Report func([]Problem)
	Log    *slog.Logger

	interval  time.Duration // replaces pollInterval in tests
	firewall  Firewall
	firewalls time.Time // when the firewall was last inspected
}

const (
	// pollInterval is the polling interval. The kernel announces interface changes at once, so polling only catches
	// missed events and guests that started without a bridge.
	pollInterval = time.Second
	// settle is the delay after a change, because a network restart makes many changes in quick succession.
	settle = 50 * time.Millisecond
	// firewallInterval is the interval for inspecting the firewall, for whose changes the Keeper gets no events.
	firewallInterval = 10 * time.Second
)

// Run watches the bridge until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	changed := make(chan struct{}, 1)
	var follower sync.WaitGroup
	defer follower.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	follower.Go(func() { k.follow(ctx, changed) })
	for {
		k.check()
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(clock.NextTick(cmp.Or(k.interval, pollInterval)))):
		case <-changed:
			time.Sleep(settle)
		}
	}
}

// follow signals changed for each kernel event about an interface (rtnetlink(7), RTMGRP_LINK). If the subscription
// fails, the Keeper still polls every second.
func (k *Keeper) follow(ctx context.Context, changed chan<- struct{}) {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Groups: unix.RTMGRP_LINK})
	if err != nil {
		k.Log.Warn("cannot subscribe to network changes; the bridge is checked once a second instead", "error", err)
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	for ctx.Err() == nil {
		_, err := conn.Receive()
		select {
		case changed <- struct{}{}:
		default:
		}
		if err != nil && ctx.Err() == nil { // ENOBUFS means that events were lost, which still implies a change
			time.Sleep(settle)
		}
	}
}

// check inspects the bridge once, reattaches detached guests, and reports the remaining problems.
func (k *Keeper) check() {
	links, err := cachedInterfaces.Get()
	if err != nil {
		k.Report([]Problem{{
			Severity: Notice,
			Summary:  "bridge " + k.Bridge + " is not monitored",
			Impact:   err.Error(),
			Remedy:   "check that the daemon has CAP_NET_ADMIN",
		}})
		return
	}
	s, settings := stateOf(k.Bridge, links)
	var apart []Problem
	if s.IsBridge {
		if time.Since(k.firewalls) >= firewallInterval {
			k.firewall, k.firewalls = inspectFirewall(k.Bridge, settings), time.Now()
		}
		s.Firewall = k.firewall
		for _, g := range k.Guests() {
			there := slices.ContainsFunc(links,
				func(l link) bool { return l.Attributes != nil && l.Attributes.Name == g.Tap })
			if there && !s.hasPort(g.Tap) {
				apart = append(apart, k.rejoin(g)...)
			}
		}
	}
	k.Report(append(apart, s.Problems()...))
}

func (s State) hasPort(name string) bool {
	return slices.ContainsFunc(s.Ports, func(p Port) bool { return p.Name == name && p.Up })
}

// rejoin reattaches a guest to the bridge, and returns a problem if that fails.
func (k *Keeper) rejoin(g Guest) []Problem {
	if err := JoinVLAN(k.Bridge, g.Tap, g.VLAN); err != nil {
		return []Problem{{Silences, "guest " + g.Name + " is not on bridge " + k.Bridge, err.Error(),
			"join it: `ip link set " + g.Tap + " master " + k.Bridge + " up`"}}
	}
	k.Log.Warn("a guest was not on the station bus's bridge and has been joined to it", "guest", g.Name, "interface",
		g.Tap, "bridge", k.Bridge)
	return nil
}
