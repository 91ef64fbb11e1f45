package snmp

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/feed"
)

// trapSite is a notifier with two receivers, a fake feed and a fake network.
type trapSite struct {
	t       *testing.T
	agent   *agent
	batches chan feed.Batch

	mu        sync.Mutex
	end       feed.Position
	confirmed uint64
	down      [2]bool
	received  [2][]string
	problem   string
	tests     []frontend.Test
}

func startTraps(t *testing.T) *trapSite {
	s := &trapSite{t: t, agent: testAgent(t), batches: make(chan feed.Batch)}
	n := &notifier{
		agent:  s.agent,
		dial:   func(r Receiver) (net.Conn, error) { return &trapConn{site: s, receiver: r.Address.Port()}, nil },
		report: func(problem string) { s.locked(func() { s.problem = problem }) },
		tested: func(test frontend.Test) { s.locked(func() { s.tests = append(s.tests, test) }) },
	}
	n.add(Receiver{netip.AddrPortFrom(manager, 0), "noc"}, Receiver{netip.AddrPortFrom(manager, 1), "noc"})
	go n.run(t.Context(), s)
	s.send(feed.Batch{End: feed.Position{Alarm: 10}})
	for i := range 2 {
		s.expect(i, "coldStart", "Heartbeat 10 current")
	}
	return s
}

func (s *trapSite) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *trapSite) Read() (feed.Batch, error) {
	select {
	case b := <-s.batches:
		return b, nil
	case <-s.t.Context().Done():
		return feed.Batch{}, context.Canceled
	}
}

func (s *trapSite) Confirm(p feed.Position) error {
	s.locked(func() { s.confirmed = p.Alarm })
	return nil
}

// send passes a batch to the notifier. A batch without changes ends where the previous batch has ended.
func (s *trapSite) send(b feed.Batch) {
	for _, c := range b.Alarms {
		b.End.Alarm = c.Number
	}
	s.end.Alarm = max(s.end.Alarm, b.End.Alarm)
	b.End = s.end
	s.batches <- b
	s.wait(1)
}

// wait lets seconds pass in which the daemon sends views.
func (s *trapSite) wait(seconds int) {
	for range seconds {
		s.agent.views.Set(apitest.View())
		time.Sleep(time.Second)
	}
	synctest.Wait()
}

func (s *trapSite) take(receiver int) (got []string) {
	s.locked(func() { got, s.received[receiver] = s.received[receiver], nil })
	return got
}

func (s *trapSite) expect(receiver int, want ...string) {
	s.t.Helper()
	if got := s.take(receiver); !slices.Equal(got, want) {
		s.t.Errorf("receiver %d has got %q; want %q", receiver, got, want)
	}
}

func (s *trapSite) expectState(confirmed uint64, problem bool) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.confirmed != confirmed || (s.problem != "") != problem {
		s.t.Errorf("change %d is confirmed, and the problem is %q; want %d and %v", s.confirmed, s.problem, confirmed, problem)
	}
}

type trapConn struct {
	net.Conn
	site     *trapSite
	receiver uint16
	refused  bool
}

func (c *trapConn) Write(message []byte) (int, error) {
	s := c.site
	variables := decode(s.t, s.agent, message).Variables
	summary := "coldStart"
	for _, n := range notifications {
		if variables[1].Value != n.oid.String() {
			continue
		}
		if len(variables) != 2+len(n.objects) {
			s.t.Errorf("%s has %d variables; want 2 and %v", n.name, len(variables), n.objects)
		}
		summary = fmt.Sprint(strings.TrimPrefix(n.name, "bumpless"), " ",
			variables[2+slices.Index(n.objects, "bumplessChangeNumber")].Value)
		if n == heartbeat {
			summary += map[any]string{2: " old", 3: " current"}[variables[4].Value]
		}
	}
	s.locked(func() {
		if c.refused = s.down[c.receiver]; !c.refused {
			s.received[c.receiver] = append(s.received[c.receiver], summary)
		}
	})
	return len(message), nil
}

func (c *trapConn) Read([]byte) (int, error) {
	if c.refused {
		return 0, syscall.ECONNREFUSED
	}
	time.Sleep(refusalWait)
	return 0, os.ErrDeadlineExceeded
}

func (*trapConn) SetReadDeadline(time.Time) error { return nil }
func (*trapConn) Close() error                    { return nil }

func changes(first uint64, states ...feed.State) (b feed.Batch) {
	for i, state := range states {
		b.Alarms = append(b.Alarms, feed.Change{Number: first + uint64(i), State: state, Alarm: apitest.View().Alarms[0]})
	}
	return b
}

func TestEachChangeAndEachGapIsATrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startTraps(t)
		b := changes(21, feed.Raised, feed.Acknowledged, feed.Cleared)
		b.Gaps, b.Alarms[0].Alarm.ID = []feed.Gap{{First: 11, Last: 20}}, api.AlarmTest
		s.send(b)
		s.expect(0, "ChangesLost 20", "AlarmRaised 21", "AlarmHandled 22", "AlarmCleared 23")
		s.expectState(23, false)
		s.locked(func() {
			if len(s.tests) == 0 || s.tests[0].State != api.ChannelSent {
				t.Errorf("the test alarm is reported as %v; want sent", s.tests)
			}
		})
	})
}

func TestTrapsWaitForAReceiverWithoutDelayingAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startTraps(t)
		s.locked(func() { s.down[0] = true })
		s.send(changes(11, feed.Raised, feed.Cleared))
		s.expect(1, "AlarmRaised 11", "AlarmCleared 12")
		s.wait(10)
		s.send(feed.Batch{})
		s.expectState(10, true)
		s.locked(func() { s.down[0] = false })
		s.wait(4)
		s.send(feed.Batch{})
		s.expect(0, "AlarmRaised 11", "AlarmCleared 12")
		s.expect(1)
		s.expectState(12, false)
	})
}

func TestAFullQueueReportsWhatItDrops(t *testing.T) {
	n := &notifier{}
	n.add(Receiver{})
	n.enqueue(changes(1, slices.Repeat([]feed.State{feed.Raised}, maxQueued+100)...))
	if q := n.receivers[0].queue; len(q) != maxQueued || q[0].notification != changesLost ||
		q[0].change.number+1 != q[1].change.number {
		t.Errorf("the queue has %d traps, and starts with %+v; want %d, starting with the loss", len(q), q[:2], maxQueued)
	}
}

func TestHeartbeatsGoOnWhileTheDaemonHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startTraps(t)
		time.Sleep(api.ViewLifetime + time.Second)
		s.expect(0, "Heartbeat 10 old")
		time.Sleep(heartbeatInterval + time.Second)
		s.expect(0, "Heartbeat 10 old")
		s.wait(2)
		s.expect(0, "Heartbeat 10 current")
	})
}
