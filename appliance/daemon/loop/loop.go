package loop

import (
	"context"
	"sync"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// backlog bounds the events that wait. A full queue blocks the sender: nothing that
// was observed is dropped.
const backlog = 256

// Loop owns the Agent of this host.
type Loop struct {
	events chan agent.Event
	grants chan agent.Event // LeaseReply: taken before what waits in events

	mu    sync.Mutex // guards agent, for readers
	agent agent.Agent
}

// New loop, which does nothing before Run.
func New(a agent.Agent) *Loop {
	return &Loop{events: make(chan agent.Event, backlog), grants: make(chan agent.Event, backlog), agent: a}
}

// Post hands an event to the loop; it gives up only when ctx ends.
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

// Next event: a lease must not run out while its renewal waits behind others.
// A tick when there is none in time, nil at the end of ctx.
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

// Snapshot returns the Agent as of the last event, for status and explain.
func (l *Loop) Snapshot() agent.Agent {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.agent
}

// State is the replicated state as of the last event.
func (l *Loop) State() replicated.State { return l.Snapshot().State() }

// View is what the host knows of itself now.
func (l *Loop) View() agent.View { return l.Snapshot().View(clock.Now()) }

// Step takes in one event, and returns what is to be done.
func (l *Loop) Step(e agent.Event) []agent.Action {
	l.mu.Lock()
	defer l.mu.Unlock()
	next, actions := agent.Step(l.agent, clock.Now(), e)
	l.agent = next
	return actions
}

// Run steps through the events until ctx ends. beat says after each step that the loop
// lives; do carries out one action, and must not block.
func (l *Loop) Run(ctx context.Context, beat func(), do func(agent.Action)) {
	tick := l.Snapshot().TickInterval()
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		e := l.Next(ctx, ticker.C)
		if e == nil {
			return
		}
		actions := l.Step(e)
		beat()
		if next := l.Snapshot().TickInterval(); next != tick {
			tick = next
			ticker.Reset(tick)
		}
		for _, a := range actions {
			do(a)
		}
	}
}
