package fake

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// network runs the ip command on a host, once for each line.
func (c *fakeCluster) network(host, commands string) {
	c.t.Helper()
	for command := range strings.Lines(commands) {
		_, err := c.Bed.Host(host).Exec(within(c.t), append([]string{"ip"}, strings.Fields(command)...)...)
		must(c.t, err)
	}
}

// warns waits until one of the site's alarms, including hidden ones, contains text. If the argument not is true, it
// waits until none does.
func (c *fakeCluster) warns(host, text string, not bool) {
	c.t.Helper()
	var got []string
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		list, err := api.ListAlarms.Call(within(c.t), c.Client(host), api.AlarmsRequest{All: true})
		if err != nil {
			continue
		}
		if got = AlarmTexts(api.Status{Alarms: list.Alarms}); slices.ContainsFunc(got, func(w string) bool {
			return strings.Contains(w, text)
		}) != not {
			return
		}
	}
	c.t.Fatalf("alarms of %s = %q; want presence of %q to be %v", host, got, text, !not)
}

func TestE2EGuestReconnectsToRecreatedBridge(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	c.network(hostA, "link del "+BusBridge)
	c.warns(hostA, "bridge br-bus does not exist", false)
	c.warns(hostA, "guest prot1 runs, but its frames do not reach the station bus", false)
	c.network(hostA, `link add br-bus type bridge stp_state 0 mcast_snooping 0 forward_delay 0 group_fwd_mask 0x4000
		link set bus0 master br-bus up
		link set br-bus up`)
	made := time.Now()
	silent := c.awaitFrame(hostA, 1).At.Sub(made)
	t.Logf("first frame %v after the bridge was created", silent)
	if limit := e2e.Limit(time.Second); silent > limit {
		t.Errorf("first frame %v after the bridge was created; want %v at most", silent, limit)
	}
	c.warns(hostA, "", true)
}

func TestE2EGuestStartsBeforeItsBridgeExists(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.BeforeStart = func(c *Cluster, host string) error {
			if host != hostA {
				return nil
			}
			_, err := c.Bed.Host(host).Exec(within(t), "ip", "link", "del", BusBridge)
			return err
		}
	})
	_, err := c.Wait(time.Minute, "the guest to run on host-a", func(s api.Status) bool {
		return s.Host == hostA && len(s.Guests) > 0 && s.Guests[0].LocalState == "running"
	})
	must(t, err)
	c.network(hostA, `link add br-bus type bridge stp_state 0 mcast_snooping 0 forward_delay 0 group_fwd_mask 0x4000
		link set bus0 master br-bus up
		link set br-bus up`)
	c.awaitFrame(hostA, 1)
}

func TestE2ESTPBridgeRaisesAlarmAndBlocksMoves(t *testing.T) {
	// Use the kernel's minimum forward delay of 2 s, which delays a guest's first frame by 4 s.
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.BeforeStart = func(c *Cluster, host string) error {
			_, err := c.Bed.Host(host).Exec(within(t), "ip", "link", "set", BusBridge, "type", "bridge", "stp_state",
				"1", "forward_delay", "200")
			return err
		}
	})
	c.warns(hostA, "each guest that is started or moved here is cut off from the station bus for 4s", false)
	c.awaitFrame(hostA, 1)
	c.warns(hostB, "bridge br-bus runs STP with a forward delay of 2s", false)
	c.allList([]string{hostB}, "bridge.setup "+hostA+"/"+BusBridge+"/delays",
		"bridge.setup "+hostB+"/"+BusBridge+"/delays")
	for _, dry := range []bool{true, false} {
		_, err := api.Move.Call(within(t), c.Client(hostA), api.MoveRequest{Guest: "prot1", To: hostB, DryRun: dry})
		if err == nil || !strings.Contains(err.Error(), "host host-b: bridge br-bus runs STP") {
			t.Errorf("a move to host-b (dry run: %v) = %v; want a refusal", dry, err)
		}
	}
	c.network(hostB, "link set br-bus type bridge stp_state 0")
	c.allList([]string{hostB}, "bridge.setup "+hostA+"/"+BusBridge+"/delays")
	_, err := api.Move.Call(within(t), c.Client(hostA), api.MoveRequest{Guest: "prot1", To: hostB, DryRun: true})
	must(t, err)
}

func TestE2EFirewallAndPTPFilterRaiseAlarms(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	c.network(hostA, "link set br-bus type bridge group_fwd_mask 0")
	c.warns(hostA, "bridge br-bus blocks PTP's peer delay messages", false)
	must(t, c.Bed.Host(hostA).InNetwork(dropForwarded))
	c.warns(hostA, "a firewall drops IP packets that cross bridge br-bus (chain FORWARD of nftables' table filter)",
		false)
}

// dropForwarded installs a firewall rule that drops forwarded packets, as Docker does.
func dropForwarded() error {
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	drop := nftables.ChainPolicyDrop
	conn.AddChain(&nftables.Chain{
		Name:     "FORWARD",
		Table:    conn.AddTable(&nftables.Table{Name: "filter", Family: nftables.TableFamilyIPv4}),
		Type:     nftables.ChainTypeFilter,
		Hooknum:  nftables.ChainHookForward,
		Priority: nftables.ChainPriorityFilter,
		Policy:   &drop,
	})
	return conn.Flush()
}
