package snapshots

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm/qemu/qga"
)

const (
	// agentWait: an agent answers within milliseconds. A guest without one never does.
	agentWait = time.Second
	thawWait  = 3 * time.Second // for one try
	thawPause = 200 * time.Millisecond
)

// still holds the guest's file systems still while do runs, for limit at most. do runs in any
// case: why says what kept them from being still all the time.
func (s *Service) still(ctx context.Context, guest string, epoch uint64, limit time.Duration, do func() error) (held time.Duration, why, err error) {
	finding, cancel := context.WithTimeout(ctx, agentWait)
	defer cancel()
	agent, why := qga.Dial(finding, s.Hypervisor.AgentSocket(guest, epoch))
	if why != nil {
		return 0, why, do()
	}
	began := time.Now()
	freezing, cancel := context.WithDeadline(ctx, began.Add(limit))
	defer cancel()
	var count int
	why = agent.Call(freezing, "guest-fsfreeze-freeze", nil, &count)
	if why == nil && count == 0 {
		why = errors.New("the guest has no file system that can be held still")
	}
	thaw := sync.OnceFunc(func() { // as a task: it must not end with the request
		done := make(chan struct{})
		s.tasks.Go(func(ctx context.Context) { defer close(done); s.thaw(ctx, agent, guest, epoch) })
		<-done
	})
	timer := time.AfterFunc(time.Until(began.Add(limit)), thaw)
	err = do()
	if !timer.Stop() && why == nil {
		why = fmt.Errorf("it took longer than the guest's budget of %v", limit)
	}
	thaw()
	return time.Since(began), why, err
}

// thaw the guest's file systems, until its agent says that they are, or the copy is gone. What
// moved away meanwhile is thawed at its new host.
func (s *Service) thaw(ctx context.Context, agent *qga.Client, guest string, epoch uint64) {
	for {
		err := errors.New("no agent")
		if agent != nil {
			ctx, cancel := context.WithTimeout(ctx, thawWait)
			err = thawed(ctx, agent)
			cancel()
			agent.Close()
		}
		if err == nil || ctx.Err() != nil || !s.runs(guest, epoch) {
			return
		}
		s.Log.Error("the guest's file systems are held still, and its agent does not let them go yet", "guest", guest, "error", err)
		clock.Pause(ctx, thawPause)
		ctx, cancel := context.WithTimeout(ctx, thawWait)
		agent, _ = qga.Dial(ctx, s.Hypervisor.AgentSocket(guest, epoch)) // tried again
		cancel()
	}
}

// thawed orders it, behind a freeze that may not have been answered yet, and looks.
func thawed(ctx context.Context, agent *qga.Client) error {
	if err := agent.Send(ctx, "guest-fsfreeze-thaw"); err != nil {
		return err
	}
	if err := agent.Sync(ctx); err != nil {
		return err
	}
	frozen, err := isFrozen(ctx, agent)
	if err == nil && frozen {
		err = errors.New("they are still frozen")
	}
	return err
}

func isFrozen(ctx context.Context, agent *qga.Client) (bool, error) {
	var status string
	err := agent.Call(ctx, "guest-fsfreeze-status", nil, &status)
	return status == "frozen", err
}
