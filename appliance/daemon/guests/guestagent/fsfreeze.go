package guestagent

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
	// agentTimeout is the timeout for reaching the guest agent, which responds within milliseconds if it is installed.
	agentTimeout   = time.Second
	thawTimeout    = 3 * time.Second // timeout of one attempt
	thawRetryDelay = 200 * time.Millisecond
)

// WithFrozenFS freezes the guest's file systems while do runs, for at most limit. It calls do even if freezing fails.
// freezeErr is the reason if the file systems were not frozen throughout, and err is the result of do.
func (s *Service) WithFrozenFS(
	ctx context.Context, guest string, epoch uint64, limit time.Duration, do func() error,
) (held time.Duration, freezeErr, err error) {
	s.freezing.Store(guest, true)
	defer s.freezing.Delete(guest)
	finding, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	agent, freezeErr := qga.Dial(finding, s.Hypervisor.AgentSocket(guest, epoch))
	if freezeErr != nil {
		return 0, freezeErr, do()
	}
	began := time.Now()
	freezing, cancel := context.WithDeadline(ctx, began.Add(limit))
	defer cancel()
	var count int
	freezeErr = agent.Call(freezing, "guest-fsfreeze-freeze", nil, &count)
	if freezeErr == nil && count == 0 {
		freezeErr = errors.New("the guest has no file system that can be frozen")
	}
	thaw := sync.OnceFunc(func() { // runs as a task, so that cancelling the request cannot stop it
		done := make(chan struct{})
		s.tasks.Go(func(ctx context.Context) { defer close(done); s.thaw(ctx, agent, guest, epoch) })
		<-done
	})
	timer := time.AfterFunc(time.Until(began.Add(limit)), thaw)
	err = do()
	if !timer.Stop() && freezeErr == nil {
		freezeErr = fmt.Errorf("it took longer than the guest's budget of %v", limit)
	}
	thaw()
	return time.Since(began), freezeErr, err
}

// thaw retries until the guest agent confirms that the file systems are thawed, or the instance is gone. If the guest
// has moved away, its new host thaws them.
func (s *Service) thaw(ctx context.Context, agent *qga.Client, guest string, epoch uint64) {
	// A guest that keeps refusing must not keep the daemon busy, or fill its log.
	retries, reports := clock.Pace{Every: thawTimeout, Burst: 50}, clock.Pace{Every: time.Minute, Burst: 3}
	for {
		err := errors.New("no agent")
		if agent != nil {
			ctx, cancel := context.WithTimeout(ctx, thawTimeout)
			err = thawOnce(ctx, agent)
			cancel()
			agent.Close()
		}
		if err == nil || ctx.Err() != nil || !s.runs(guest, epoch) {
			return
		}
		if reports.Take() == 0 {
			s.Log.Error("the guest's file systems are still frozen, so it cannot write; retrying the thaw",
				"guest", guest, "error", err)
		}
		clock.Pause(ctx, max(thawRetryDelay, retries.Take()))
		ctx, cancel := context.WithTimeout(ctx, thawTimeout)
		agent, _ = qga.Dial(ctx, s.Hypervisor.AgentSocket(guest, epoch)) // on error, the loop retries
		cancel()
	}
}

// thawOnce sends the thaw command, which queues behind any unanswered freeze, and verifies the result.
func thawOnce(ctx context.Context, agent *qga.Client) error {
	if err := agent.Send(ctx, "guest-fsfreeze-thaw"); err != nil {
		return err
	}
	if err := agent.Sync(ctx); err != nil {
		return err
	}
	frozen, err := isFrozen(ctx, agent)
	if err == nil && frozen {
		err = errors.New("the file systems are still frozen")
	}
	return err
}

func isFrozen(ctx context.Context, agent *qga.Client) (bool, error) {
	var status string
	err := agent.Call(ctx, "guest-fsfreeze-status", nil, &status)
	return status == "frozen", err
}
