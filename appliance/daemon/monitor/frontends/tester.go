package frontends

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/frontend"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

const (
	// testTimeout is the longest wait for a test alarm to reach all channels.
	testTimeout = 8 * time.Second
	// peerTimeout bounds one request for the channels of a host.
	peerTimeout  = 2 * time.Second
	pollInterval = 250 * time.Millisecond
	testSource   = "alarm test"
)

// Tester handles api.TestAlarms. The test alarm is an ordinary alarm of this host, so it takes the path of every alarm
// to the other hosts and to their front ends.
type Tester struct {
	Self    string
	Alarms  *alarm.Registry
	Runners []*Runner
	Others  func() []string
	Peer    func(host string) api.Conn

	mu      sync.Mutex
	current api.Subject // of the newest test
}

// Register adds the handlers to mux.
func (t *Tester) Register(mux *api.Mux) {
	api.Handle(mux, api.TestAlarms, t.test)
	api.Handle(mux, api.PeerChannels, func(_ context.Context, _ api.Caller, s api.Subject) ([]api.Channel, error) {
		return t.own(s), nil
	})
}

func (t *Tester) test(ctx context.Context, by api.Caller, r api.AlarmTestRequest) (api.AlarmTestResult, error) {
	result := api.AlarmTestResult{ForMs: r.ForMs}
	if r.ForMs == 0 {
		result.ForMs = api.DefaultAlarmTest.Milliseconds()
	}
	if result.ForMs < api.MinAlarmTest.Milliseconds() || result.ForMs > api.MaxAlarmTest.Milliseconds() {
		return result, api.Refusef(replicated.Malformed,
			"a test alarm must stand for %v to %v", api.MinAlarmTest, api.MaxAlarmTest)
	}
	if !r.DryRun {
		result.Subject = t.raise(by, time.Duration(result.ForMs)*time.Millisecond)
	}
	// A channel with an older fault may still deliver the alarm, so a failure does not end the wait.
	for end := time.Now().Add(testTimeout); ; {
		result.Channels = t.all(ctx, result.Subject)
		done := r.DryRun || !slices.ContainsFunc(result.Channels, func(c api.Channel) bool { return c.State.Bad() })
		if done || time.Now().After(end) || !clock.Pause(ctx, pollInterval) {
			return result, ctx.Err()
		}
	}
}

// raise raises a test alarm in place of this host's previous test alarm, and returns its subject.
func (t *Tester) raise(by api.Caller, lasts time.Duration) api.Subject {
	subject := api.Subject{Host: t.Self, Component: "test-" + strings.ToLower(rand.Text()[:6])}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = subject
	t.Alarms.Set(testSource, api.NewAlarm(api.AlarmTest, subject, fmt.Sprintf(
		"TEST, not a fault: %s is testing the alarm channels; this alarm clears after %v", by.Name, lasts)))
	time.AfterFunc(lasts, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.current == subject {
			t.Alarms.Set(testSource)
		}
	})
	return subject
}

// all returns the channels of all hosts, sorted by host.
func (t *Tester) all(ctx context.Context, test api.Subject) []api.Channel {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	others := t.Others()
	lists := make([][]api.Channel, len(others))
	var asked sync.WaitGroup
	for i, host := range others {
		asked.Go(func() {
			list, err := api.PeerChannels.Call(ctx, t.Peer(host), test)
			if err != nil {
				list = []api.Channel{{State: api.ChannelFailed, Detail: "the host does not answer: " + err.Error()}}
			}
			for _, c := range list[:min(len(list), 2*len(t.Runners))] { // a newer release may have more front ends
				c.Host = host
				lists[i] = append(lists[i], c)
			}
		})
	}
	asked.Wait()
	list := append(t.own(test), slices.Concat(lists...)...)
	slices.SortStableFunc(list, func(a, b api.Channel) int { return strings.Compare(a.Host, b.Host) })
	return list
}

// own returns the channels of this host. The result is never nil.
func (t *Tester) own(test api.Subject) []api.Channel {
	list := []api.Channel{}
	for _, r := range t.Runners {
		if c, enabled := r.channel(test); enabled {
			list = append(list, c)
		}
	}
	return list
}

// channel returns how far the test alarm with the given subject has come in the front end. The zero subject stands for
// a dry run.
func (r *Runner) channel(test api.Subject) (c api.Channel, enabled bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c = api.Channel{Host: r.Self, Name: r.Name, State: api.ChannelWaiting}
	i := slices.IndexFunc(r.tests, func(t frontend.Test) bool { return t.Subject == test })
	switch {
	case r.failure != "" || r.reported != "":
		c.State, c.Detail = api.ChannelFailed, r.failure+r.reported
	case test == api.Subject{}:
		c.State = api.ChannelConfigured
	case i >= 0:
		c.State, c.Detail = r.tests[i].State, r.tests[i].Detail
	}
	return c, r.enabled
}

// tested notes a report of the front end's process, which is not trusted.
func (r *Runner) tested(t frontend.Test) {
	final := []api.ChannelState{api.ChannelSent, api.ChannelDelivered, api.ChannelFailed}
	if !slices.Contains(final, t.State) && (t.State != api.ChannelTaken || r.Delivers != nil && r.Delivers()) {
		return
	}
	t.Detail = printable(t.Detail)
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.tests, func(old frontend.Test) bool { return old.Subject == t.Subject }); i < 0 {
		r.tests = append(r.tests[max(0, len(r.tests)-replicated.MaxHosts):], t)
	} else if t.State != api.ChannelTaken {
		r.tests[i] = t
	}
}
