package loop

import (
	"context"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// backlog is the capacity of the event queues. A full queue blocks the sender, so no event is dropped.
const backlog = 256

// Loop owns the Agent of this host.
type Loop struct {
	events chan agent.Event
	grants chan agent.Event // lease replies, which have priority over other events

	mu        sync.Mutex // guards the fields below, for readers
	agent     agent.Agent
	changed   chan struct{} // closed and replaced by wake
	announced agent.Summary
	steppedAt time.Duration // by clock.Now
}

// New returns a Loop for the agent. The loop processes no events until Run is called.
func New(a agent.Agent) *Loop {
	return &Loop{
		events:  make(chan agent.Event, backlog),
		grants:  make(chan agent.Event, backlog),
		agent:   a,
		changed: make(chan struct{}),
	}
}

// Post queues an event for the agent. It blocks while the queue is full, and drops the event only if ctx ends.
func (l *Loop) Post(ctx context.Context, e agent.Event) {
	queue := l.events
	if _, grant := e.(agent.LeaseReply); grant {
		queue = l.grants
	}
	select {
	case queue <- e:
	case <-ctx.Done():
	}
}

// Next returns the next event, agent.Tick if tick fires first, or nil when ctx ends. Lease replies have priority,
// so that a lease does not expire while its renewal waits in the queue.
func (l *Loop) Next(ctx context.Context, tick <-chan time.Time) agent.Event {
	select {
	case e := <-l.grants:
		return e
	default:
	}
	select {
	case <-ctx.Done():
		return nil
	case e := <-l.grants:
		return e
	case e := <-l.events:
		return e
	case <-tick:
		return agent.Tick{}
	}
}

// Snapshot returns the Agent as of the last event, for `status` and `guest show`.
func (l *Loop) Snapshot() agent.Agent {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.agent
}

// State returns the cluster state as of the last event.
func (l *Loop) State() replicated.State { return l.Snapshot().State() }

// Summary returns the agent's current summary of this host, such as its lease and its instances.
func (l *Loop) Summary() agent.Summary { return l.Snapshot().Summary(clock.Now()) }

// Guests returns the instances on this host without the standbys. A standby holds memory, ports and files, but it is
// no guest to supervise or to show until a move takes it over.
func (l *Loop) Guests() []agent.Observed {
	a := l.Snapshot()
	return slices.DeleteFunc(slices.Clone(a.Summary(clock.Now()).Instances), func(c agent.Observed) bool {
		return c.Status != agent.Running && a.State().IsStandby(c.Guest, c.Epoch)
	})
}

// Running reports whether the loop has processed an event recently. A working loop has at least its ticks.
func (l *Loop) Running() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return clock.Now()-l.steppedAt < l.agent.TickInterval()+time.Second
}

// Step passes one event to the agent and returns the actions to execute.
func (l *Loop) Step(e agent.Event) []agent.Action {
	l.mu.Lock()
	defer l.mu.Unlock()
	next, actions := agent.Step(l.agent, clock.Now(), e)
	l.agent, l.steppedAt = next, clock.Now()
	l.announce(next.Summary(clock.Now()))
	return actions
}

// Run processes events until ctx ends. It calls do for each action. do must not block.
func (l *Loop) Run(ctx context.Context, do func(agent.Action)) {
	tick := l.Snapshot().TickInterval()
	timer := time.NewTimer(time.Until(clock.NextTick(tick)))
	defer timer.Stop()
	for {
		e := l.Next(ctx, timer.C)
		if e == nil {
			return
		}
		actions := l.Step(e)
		_, ticked := e.(agent.Tick)
		if next := l.Snapshot().TickInterval(); ticked || next != tick {
			tick = next
			timer.Reset(time.Until(clock.NextTick(tick)))
		}
		for _, a := range actions {
			do(a)
		}
	}
}
