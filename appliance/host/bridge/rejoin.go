package bridge

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"bumpless/iec61850/ether"
)

// Guest of this host, as the bridge sees it.
type Guest struct {
	Name    string
	Tap     string // its interface, which is to be a port of the bridge
	Address ether.Addr
	VLAN    int // see JoinVLAN
	Running bool
}

// Keeper watches a bridge. Guests whose interface is no port of it any more, because the
// bridge was made anew or the network was restarted, are joined again.
type Keeper struct {
	Bridge string
	Guests func() []Guest // that have an interface now
	Report func([]Problem)
	Log    *slog.Logger

	firewall  Firewall
	firewalls time.Time // when it was looked at
}

const (
	// lookEvery: changes of the interfaces are told by the kernel at once. This is for
	// those that were missed, and for guests that were started without a bridge.
	lookEvery = time.Second
	// settle: a network that restarts changes many things in a row.
	settle = 50 * time.Millisecond
	// firewallEvery: nobody tells of rules that change.
	firewallEvery = 10 * time.Second
)

// Run until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	changed := make(chan struct{}, 1)
	var follower sync.WaitGroup
	defer follower.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	follower.Go(func() { k.follow(ctx, changed) })
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		k.look()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-changed:
			time.Sleep(settle)
		}
	}
}

// follow the kernel's messages about interfaces (rtnetlink(7), RTMGRP_LINK). Without
// them the Keeper still looks every second.
func (k *Keeper) follow(ctx context.Context, changed chan<- struct{}) {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Groups: unix.RTMGRP_LINK})
	if err != nil {
		k.Log.Warn("the kernel does not tell of changes of the network", "error", err)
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
		if err != nil && ctx.Err() == nil { // too many at once (ENOBUFS): something has changed in any case
			time.Sleep(settle)
		}
	}
}

// look once, and mend what can be mended.
func (k *Keeper) look() {
	links, err := interfaces()
	if err != nil {
		k.Report([]Problem{{Notice, "bridge " + k.Bridge + " is not watched", err.Error(), "see whether the daemon has CAP_NET_ADMIN"}})
		return
	}
	s, settings := stateOf(k.Bridge, links)
	var apart []Problem
	if s.IsBridge {
		if time.Since(k.firewalls) >= firewallEvery {
			k.firewall, k.firewalls = inspectFirewall(k.Bridge, settings), time.Now()
		}
		s.Firewall = k.firewall
		for _, g := range k.Guests() {
			there := slices.ContainsFunc(links, func(l link) bool { return l.Attributes != nil && l.Attributes.Name == g.Tap })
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

// rejoin a guest; a problem when that fails.
func (k *Keeper) rejoin(g Guest) []Problem {
	if err := JoinVLAN(k.Bridge, g.Tap, g.VLAN); err != nil {
		return []Problem{{Silences, "guest " + g.Name + " is not on bridge " + k.Bridge, err.Error(),
			"join it: `ip link set " + g.Tap + " master " + k.Bridge + " up`"}}
	}
	k.Log.Warn("a guest was not on the station bus's bridge and has been joined to it", "guest", g.Name, "interface", g.Tap, "bridge", k.Bridge)
	return nil
}
