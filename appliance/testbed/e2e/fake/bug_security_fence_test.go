//go:build knownbugs

package fake

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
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

func TestE2EAForgedAnswerOfABMCStartsNoSecondCopy(t *testing.T) {
	var off [][]byte // forged "power is off" replies, without an IPMI session, encryption or integrity code
	for sequence := range byte(64) {
		for _, message := range [][]byte{
			{0x81, 4, 0, 0x20, sequence << 2, 1, 0, 0, 0, 0, 0},
			{0x81, 4, 0, 0x20, sequence << 2, 2, 0, 0},
		} {
			off = append(off, append([]byte{6, 0, 0xff, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, byte(len(message))}, message...))
		}
	}
	for _, isolated := range []string{"auto", "fenced"} {
		t.Run(isolated, func(t *testing.T) {
			c, lies := behindALiar(t, isolated, off)
			from := time.Now()
			lies.Store(true)
			must(t, c.Bed.Stall(hostA, LANA))
			must(t, c.Bed.Stall(hostA, LANB))
			time.Sleep(15 * time.Second)
			if n := c.Observer.Between(FakeRef(1), from, time.Now()).MaxInstances(); n != 1 {
				events, _ := api.ListEvents.Call(within(t), c.Client(hostB), api.EventsRequest{})
				t.Errorf("%d instances ran at the same moment; host-a has power: %v; %+v",
					n, c.Bed.Host(hostA).On(), events[max(0, len(events)-2):])
			}
		})
	}
}

// Each daemon tries each fence device once a minute.
func TestE2EADamagedAnswerOfABMCEndsNoDaemon(t *testing.T) {
	c, lies := behindALiar(t, "stop",
		[][]byte{append([]byte{6, 0, 0xff, 7, 6, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 17, 0}, make([]byte, 17)...)})
	lies.Store(true)
	time.Sleep(55 * time.Second)
	for _, host := range c.Options().Hosts {
		if _, rest, died := strings.Cut(c.logOf(host), "\npanic: "); died {
			first, _, _ := strings.Cut(rest, "\n")
			t.Errorf("the daemon of %s panicked: %s", host, first)
		}
	}
}
