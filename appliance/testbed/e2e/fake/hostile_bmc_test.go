package fake

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/child"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// inFrontOf starts an attacker's proxy in front of a BMC. The proxy does not know the BMC's password. It forwards all
// datagrams until the flag lies is set, and from then on replies to each request with the forged answers.
func inFrontOf(t *testing.T, own, bmc string, lies *atomic.Bool, answers [][]byte) {
	between, err := net.ListenPacket("udp", own)
	must(t, err)
	t.Cleanup(func() { between.Close() })
	go func() {
		onward := map[string]net.Conn{}
		for b := make([]byte, 1500); ; {
			n, from, err := between.ReadFrom(b)
			if err != nil {
				return
			}
			if lies.Load() {
				for _, a := range answers {
					_, _ = between.WriteTo(a, from)
				}
				continue
			}
			conn := onward[from.String()]
			if conn == nil {
				if conn, err = net.Dial("udp", bmc); err != nil {
					return
				}
				onward[from.String()] = conn
				go func() {
					for b := make([]byte, 1500); ; {
						n, err := conn.Read(b)
						if err != nil {
							return
						}
						_, _ = between.WriteTo(b[:n], from)
					}
				}()
			}
			_, _ = conn.Write(b[:n])
		}
	}()
}

// behindALiar starts a site whose requests to host-a's BMC go through a proxy that can forge the answers.
func behindALiar(t *testing.T, isolated string, answers [][]byte) (*fakeCluster, *atomic.Bool) {
	var lies atomic.Bool
	return fencedCluster(t, func(o *ClusterOptions) {
		o.EditSite = func(s string) string {
			s = strings.Replace(s, "    budget_ms:", "    failover: "+isolated+"\n    budget_ms:", 1)
			return strings.Replace(s, "address: "+BMCAddress(1), `address: "`+BMCAddress(1)+`:6230"`, 1)
		}
		o.BeforeStart = func(_ *Cluster, host string) error {
			if host == hostA {
				inFrontOf(t, BMCAddress(1)+":6230", BMCAddress(1)+":623", &lies, answers)
			}
			return nil
		}
	}), &lies
}

// forgedReplies returns what an attacker without the password sends: a damaged reply, and replies that report "power is
// off" without an IPMI session, encryption or integrity code.
func forgedReplies() [][]byte {
	replies := [][]byte{append([]byte{6, 0, 0xff, 7, 6, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 17, 0}, make([]byte, 17)...)}
	for sequence := range byte(64) {
		for _, message := range [][]byte{
			{0x81, 4, 0, 0x20, sequence << 2, 1, 0, 0, 0, 0, 0},
			{0x81, 4, 0, 0x20, sequence << 2, 2, 0, 0},
		} {
			replies = append(replies,
				append([]byte{6, 0, 0xff, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, byte(len(message))}, message...))
		}
	}
	return replies
}

// powerOfHostA returns what a host reads from host-a's BMC.
func (c *fakeCluster) powerOfHostA(by string) api.Fence {
	c.t.Helper()
	list, err := api.ListFences.Call(within(c.t), c.Client(by), api.Nothing{})
	must(c.t, err)
	return list[0]
}

// The drivers of host-b crash and hang, and then an attacker answers for host-a's BMC while host-a is cut off.
func TestE2EHostileBMCEndsNoDaemonAndStartsNoSecondInstance(t *testing.T) {
	c, lies := behindALiar(t, "fenced", forgedReplies())
	from := time.Now()
	const drivers = `$(grep -lzx 'bm[c]' /proc/[0-9]*/cmdline 2>/dev/null | cut -d/ -f3)`
	users := c.shell(hostB, "for p in "+drivers+"; do grep ^Uid: /proc/$p/status; done")
	if users == "" || child.CanChangeUser() && strings.Contains(users, "\t0\t") {
		t.Errorf("the drivers run as %q; want processes that are not root", users)
	}
	c.shell(hostB, "kill -STOP "+drivers)
	if f := c.powerOfHostA(hostB); f.Usable {
		t.Errorf("with a driver that hangs, the device is %+v; want it unusable", f)
	}
	c.shell(hostB, "kill -KILL "+drivers)
	e2e.WaitFor(t, "a new driver", func() bool { return c.powerOfHostA(hostB).Power == "on" })

	lies.Store(true)
	must(t, e2e.BothLANs(hostA, c.Bed.Stall))
	// The witness's session is old enough to prove "off". Its second reading tries a new session.
	for _, host := range []string{hostB, WitnessHost, WitnessHost} {
		if f := c.powerOfHostA(host); f.Power != "unknown" {
			t.Errorf("%s reads %+v from forged replies; want an unknown state", host, f)
		}
	}
	c.undisturbed(1, from)
	c.noPanics()
}

func (c *fakeCluster) noPanics() {
	c.t.Helper()
	for _, host := range c.Options().Hosts {
		if _, rest, died := strings.Cut(c.logOf(host), "\npanic: "); died {
			first, _, _ := strings.Cut(rest, "\n")
			c.t.Errorf("the daemon of %s panicked: %s", host, first)
		}
	}
}

// The attack lasts until a guest with failover: auto has failed over, and each daemon has polled the device.
func TestE2ELongForgedRepliesOfABMCStartNoSecondInstance(t *testing.T) {
	for _, failover := range []string{"auto", "fenced"} {
		t.Run(failover, func(t *testing.T) {
			c, lies := behindALiar(t, failover, forgedReplies())
			from := time.Now()
			lies.Store(true)
			must(t, e2e.BothLANs(hostA, c.Bed.Stall))
			time.Sleep(55 * time.Second)
			if n := c.Observer.Between(FakeRef(1), from, time.Now()).MaxInstances(); n != 1 {
				events, _ := api.ListEvents.Call(within(t), c.Client(hostB), api.EventsRequest{})
				t.Errorf("%d instances ran at the same moment; host-a has power: %v; %+v",
					n, c.Bed.Host(hostA).On(), events[max(0, len(events)-2):])
			}
			c.noPanics()
		})
	}
}
