package fake

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/ha/replicated"
)

var threeHosts = []string{hostA, hostB, WitnessHost}

// allList waits until each host lists exactly the alarms in want, each given as "id subject". It returns the status of
// the last host.
func (c *fakeCluster) allList(hosts []string, want ...string) (s api.Status) {
	c.t.Helper()
	slices.Sort(want)
	for _, host := range hosts {
		var got []string
		_, err := c.Wait(time.Minute, "the alarms", func(now api.Status) bool {
			if now.Host != host {
				return false
			}
			s, got = now, nil
			for _, a := range s.Alarms {
				got = append(got, a.Key().String())
			}
			slices.Sort(got)
			return slices.Equal(got, want)
		})
		if err != nil {
			c.t.Fatalf("%s lists %q: %q; want %q", host, got, AlarmTexts(s), want)
		}
	}
	return s
}

// checkExits runs `status --check`, and fails the test unless it prints one line and exits with status.
func (c *fakeCluster) checkExits(host string, status int) {
	c.t.Helper()
	out := c.shell(host, fmt.Sprintf("set +e; %s --host-file %s status --check; echo $?", c.Options().Binary, HostFile))
	if !regexp.MustCompile(fmt.Sprintf(`^BUMPLESS [A-Z]+ - .*\n%d\n?$`, status)).MatchString(out) {
		c.t.Errorf("status --check on %s printed %q; want one line and the exit status %d", host, out, status)
	}
}

// A server failed at night and came back. An operator who checks the status in the morning must still see that.
func TestE2EFailoverAlarmStaysUntilAcknowledged(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	must(t, c.Bed.PowerCut(hostA))
	c.awaitFrame(hostB, 1)
	must(t, c.PowerOn(hostA))
	c.status(hostA, "a lease", func(s api.Status) bool { return s.LeaseLeftS > 0 })
	guest, host := "guest.restarted "+guest1, "host.restarted "+hostA
	c.allList(threeHosts, guest, host)
	c.restart(WitnessHost)
	c.allList(threeHosts, guest, host)

	c.expect(host, hostA, "alarm", "shelve", "host.restarted", "--for", "1h", "--reason", "new power supply on Monday")
	c.allList(threeHosts, guest)
	c.expect("new power supply on Monday", hostB, "alarm", "list", "--all")
	c.expect(host, hostB, "alarm", "unshelve", "host.restarted")
	c.expect(guest, WitnessHost, "alarm", "ack", "guest.restarted", guest1)
	c.allList(threeHosts, host)
	c.expect(host, hostB, "alarm", "ack", "--all")
	c.allList(threeHosts)
	c.expect("alarm "+guest+" was acknowledged", hostA, "history")
}

// Monitoring in the control centre sees only the exit status and the events.
func TestE2ELostServerIsAnEventAndAnExitStatus(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	c.allList(threeHosts)
	c.checkExits(hostA, 0)

	must(t, c.Bed.PowerCut(hostB))
	c.allList([]string{hostA, WitnessHost}, "host.unreachable "+hostB)
	c.status(hostA, "an event for the lost host", func(api.Status) bool {
		events, _ := api.ListEvents.Call(within(t), c.Client(hostA), api.EventsRequest{})
		return slices.ContainsFunc(events, func(e api.Event) bool {
			return e.Kind == replicated.EventHostUnreachable && e.Host == hostB
		})
	})
	c.checkExits(WitnessHost, 1)

	must(t, c.Bed.PowerCut(hostA))
	c.status(WitnessHost, "no leader", hasAlarm(api.AlarmNoLeader))
	c.expect("host.unreachable "+hostB, WitnessHost, "alarm", "list")
	c.expectRefusal("without a quorum", WitnessHost, "alarm", "ack", "--all")
	c.checkExits(WitnessHost, 2)
	must(t, c.Bed.Host(WitnessHost).KillDaemon(within(t)))
	c.checkExits(WitnessHost, 3)
}

func TestE2EEveryHostListsOneAlarmForEachNetworkFault(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	c.network(hostA, "link del "+BusBridge)
	must(t, c.Bed.Cut(hostB, LANB))
	bridge := "bridge.disconnected " + hostA + "/" + BusBridge
	for _, host := range threeHosts {
		if s := c.allList([]string{host}, bridge, "lan.path-lost "+hostB+"/lan-b"); !warned(guest1)(s) {
			t.Errorf("%s has the alarms %q; want one that names %s", host, AlarmTexts(s), guest1)
		}
	}
	must(t, c.Bed.Cut(hostA, LANB))
	c.allList(threeHosts, bridge, "lan.lost lan-b")
}

// The path between two followers carries no datagrams as long as the leader works.
func TestE2EBlockedUDPBetweenFollowersIsAnAlarm(t *testing.T) {
	c := newPathCluster(t)
	rule := " to " + Address(c.Bed.Host(c.third).Number, LANB) + " ipproto udp dport 7001 blackhole"
	c.shell(c.server, "ip rule add"+rule)
	s := c.allList(threeHosts, "lan.path-lost lan-b/udp")
	if !warned("between " + min(c.server, c.third) + " and " + max(c.server, c.third) + ".")(s) {
		t.Errorf("the alarms are %q; want a single alarm naming only %s and %s", AlarmTexts(s), c.server, c.third)
	}
	c.shell(c.server, "ip rule del"+rule)
	c.allList(threeHosts)
}

func TestE2ERestartOfTheLeaderRaisesNoAlarm(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	leader := c.allList(threeHosts).Leader
	settled := map[string]int{}
	for _, host := range threeHosts {
		settled[host] = len(c.daemonLog(host))
	}
	c.restart(leader)
	c.status(leader, "a leader", func(s api.Status) bool { return s.Redundancy.Redundant })
	time.Sleep(api.AlarmRaftWaiting.Type().On + time.Second)
	for _, host := range threeHosts {
		for line := range strings.Lines(c.daemonLog(host)[settled[host]:]) {
			if strings.Contains(line, "alarm raised") {
				t.Errorf("%s: %s", host, line)
			}
		}
	}
}

// The switch sends host-a's frames back to host-a, so it looks as if a second instance of the guest were sending them.
func TestE2ESecondSenderIsLatchedAndCannotBeShelved(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	must(t, IP("link set", Port(hostA, Bus), "type bridge_slave hairpin on"))
	twice := "guest.runs-twice " + guest1
	c.allList(threeHosts, twice)
	c.expectRefusal("cannot be shelved", hostB, "alarm", "shelve", "guest.runs-twice", "--for", "1h", "--reason",
		"test")
	c.status(hostB, "the cluster state to latch it", func(s api.Status) bool {
		a, _ := s.Alarm(api.AlarmGuestRunsTwice)
		return a.Count == 1
	})
}

func TestE2EDrainedHostThatIsOffIsOneAlarm(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	c.status(hostB, "a lease", func(s api.Status) bool { return s.LeaseLeftS > 0 })
	c.expect("", hostA, "host", "drain", hostB)
	must(t, c.Bed.PowerCut(hostB))
	c.allList([]string{hostA, WitnessHost}, "host.unreachable "+hostB)
	must(t, c.PowerOn(hostB))
	c.status(hostB, "a new lease", func(s api.Status) bool { return s.LeaseLeftS > 0 })
	c.expect("", hostA, "host", "resume", hostB)
	c.allList(threeHosts)
}
