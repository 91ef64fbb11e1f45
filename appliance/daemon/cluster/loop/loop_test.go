package loop

import (
	"context"
	"testing"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

func newTestLoop() *Loop {
	return New(agent.New(agent.Config{Self: "host-a", Role: replicated.Server, Timing: agent.DefaultTiming()},
		clock.Now()))
}

func TestLeaseReplyHasPriority(t *testing.T) {
	l := newTestLoop()
	ctx := context.Background()
	for range backlog / 2 {
		l.Post(ctx, agent.GuestsObserved{})
	}
	l.Post(ctx, agent.LeaseReply{Granted: true})
	if e, ok := l.Next(ctx, nil).(agent.LeaseReply); !ok || !e.Granted {
		t.Errorf("Next() did not return the lease reply first")
	}
	if _, ok := l.Next(ctx, nil).(agent.GuestsObserved); !ok {
		t.Errorf("Next() did not return the other events after the lease reply")
	}
}

func TestNextTicksWhenIdleAndEndsWithContext(t *testing.T) {
	l := newTestLoop()
	tick := make(chan time.Time, 1)
	tick <- time.Now()
	if _, ok := l.Next(context.Background(), tick).(agent.Tick); !ok {
		t.Error("Next() without an event did not return a Tick")
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if e := l.Next(ctx, nil); e != nil {
		t.Errorf("Next() after the end = %T; want nil", e)
	}
}

func TestFullQueueBlocksSender(t *testing.T) {
	l := newTestLoop()
	for range backlog {
		l.Post(context.Background(), agent.Tick{})
	}
	ctx, cancel := context.WithCancel(context.Background())
	posted := make(chan struct{})
	go func() { defer close(posted); l.Post(ctx, agent.Tick{}) }()
	select {
	case <-posted:
		t.Fatal("an event was dropped: Post() into a full queue returned")
	case <-time.After(20 * time.Millisecond):
	}
	cancel()
	select {
	case <-posted:
	case <-time.After(5 * time.Second):
		t.Error("Post() did not give up when its context ended")
	}
}
