package fake

import (
	"context"
	"fmt"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// pathCluster is a cluster for network fault tests, with the default timing and a guest on each server.
type pathCluster struct {
	*fakeCluster
	leader, server, third string // the leader, a server that does not lead, and the third host
}

func newPathCluster(t *testing.T, more ...func(*ClusterOptions)) *pathCluster {
	t.Helper()
	c := &pathCluster{fakeCluster: newFakeCluster(t, append(more, func(o *ClusterOptions) {
		o.Guests = []GuestOptions{FakeGuest(1, hostA), FakeGuest(2, hostB)}
	})...)}
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostB, 2)
	st, err := c.Wait(time.Minute, "a leader", func(s api.Status) bool { return s.Leader != "" })
	must(t, err)
	c.leader, c.server = st.Leader, hostA
	if c.leader == hostA {
		c.server = hostB
	}
	for _, h := range c.Options().Hosts {
		if h != c.leader && h != c.server {
			c.third = h
		}
	}
	return c
}

// partition drops all traffic between two hosts on one LAN, in both directions.
func (c *pathCluster) partition(a, b, lan string) {
	c.t.Helper()
	must(c.t, c.Bed.DropOneWay(a, b, lan))
	must(c.t, c.Bed.DropOneWay(b, a, lan))
}

// flap repeatedly stalls a host's link and restores it. The arguments out and in are the durations of the two states,
// and total is the duration of the whole fault.
func (c *pathCluster) flap(host, lan string, out, in, total time.Duration) {
	c.t.Helper()
	for end := time.Now().Add(total); time.Now().Before(end); {
		must(c.t, c.Bed.Stall(host, lan))
		time.Sleep(out)
		must(c.t, c.Bed.Heal(host, lan))
		time.Sleep(in)
	}
}

// faultDuration is how long each network fault lasts. It is longer than the failover delay, so a wrong failover would
// show.
const faultDuration = 15 * time.Second

// noGuestStops checks that no guest is stopped or restarted by a fault that leaves some path between the hosts.
func noGuestStops(t *testing.T, fault func(*pathCluster), options ...func(*ClusterOptions)) {
	t.Helper()
	c := newPathCluster(t, options...)
	from := time.Now()
	fault(c)
	c.undisturbed(1, from)
	c.undisturbed(2, from)
	c.logPaths()
}

func TestE2ENoGuestIsStoppedByPartitionFromLeader(t *testing.T) {
	noGuestStops(t, func(c *pathCluster) {
		c.partition(c.leader, c.server, LANA)
		c.partition(c.leader, c.server, LANB)
		time.Sleep(faultDuration)
	})
}

func TestE2ENoGuestIsStoppedByCrossedCuts(t *testing.T) {
	noGuestStops(t, func(c *pathCluster) {
		c.partition(c.leader, c.server, LANA)
		c.partition(c.server, c.third, LANB)
		time.Sleep(faultDuration)
	})
}

func TestE2ENoGuestIsStoppedByOneWayLinks(t *testing.T) {
	noGuestStops(t, func(c *pathCluster) {
		must(t, c.Bed.DropOneWay(c.leader, c.server, LANA))
		must(t, c.Bed.DropOneWay(c.server, c.leader, LANB))
		time.Sleep(faultDuration)
	})
}

func TestE2ENoGuestIsStoppedBySmallFramesOnly(t *testing.T) {
	noGuestStops(t, func(c *pathCluster) {
		time.Sleep(faultDuration)
	}, func(o *ClusterOptions) {
		o.BeforeStart = func(c *Cluster, host string) error { // jumbo frames at the hosts, none in the LAN
			_, err := c.Bed.Host(host).Exec(context.Background(), "ip", "link", "set", LANA, "mtu", "9000")
			return err
		}
	})
}

func TestE2ENoGuestIsStoppedByAFlappingLAN(t *testing.T) {
	noGuestStops(t, func(c *pathCluster) {
		c.flap(c.server, LANA, 300*time.Millisecond, 500*time.Millisecond, faultDuration/2)
		c.flap(c.leader, LANA, 2*time.Second, time.Second, faultDuration/2)
	})
}

func TestE2ENoGuestIsStoppedByALANThatLosesThirtyPercent(t *testing.T) {
	noGuestStops(t, func(c *pathCluster) {
		stop, err := c.Bed.Lossy(c.leader, LANA, 30)
		must(t, err)
		time.Sleep(faultDuration)
		must(t, stop())
	})
}

func TestE2ENoGuestIsStoppedByABlockedControlAPI(t *testing.T) {
	noGuestStops(t, func(c *pathCluster) {
		c.block(c.leader)
		time.Sleep(faultDuration)
		e2e.WaitFor(t, "a leader that can receive proposals", func() bool {
			s, err := api.GetStatus.Call(within(t), c.Client(c.server), api.Nothing{})
			return err == nil && s.Leader != "" && s.Leader != c.leader
		})
	})
}

// block lets no connection reach the host's control API.
func (c *pathCluster) block(host string) {
	c.t.Helper()
	// A routing rule would not do, because Linux still sends from a socket that is bound to an interface.
	c.shell(host, "nft 'table inet test { chain out { type filter hook output priority 0; tcp sport 7002 drop; }; }'")
}

func (c *pathCluster) logPaths() {
	for _, h := range c.Options().Hosts {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		s, err := api.GetStatus.Call(ctx, c.Client(h), api.Nothing{})
		cancel()
		text := fmt.Sprintf("%s: %v, leader %s, lease %.1f s", h, err, s.Leader, s.LeaseLeftS)
		for _, p := range s.Paths {
			for _, l := range p.Paths {
				text += fmt.Sprintf("; %s %s works=%v %s", p.Host, l.Address, l.Up, l.Error)
			}
		}
		c.t.Log(text)
	}
}
