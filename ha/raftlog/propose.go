package raftlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/ha/replicated"

	"github.com/hashicorp/raft"
)

// ErrNotLeader means that the command was not appended to the Raft log, because this host is not the leader.
// NotLeaderError names the leader.
var ErrNotLeader = errors.New("this host is not the leader")

// ErrUnknownFate means that the outcome of a proposal is unknown. The command may still be applied later.
var ErrUnknownFate = errors.New("the outcome is unknown, and the command may still be applied")

// NotLeaderError is an ErrNotLeader that carries the leader's name ("" if unknown) and the number of hosts in the site.
type NotLeaderError struct {
	Leader string
	Hosts  int
}

func (e *NotLeaderError) Error() string {
	if e.Leader == "" {
		return "this host is not the leader, and " + NoLeader(e.Hosts)
	}
	return "this host is not the leader; send the request to " + e.Leader
}

// NoLeader returns a hint for the operator when a site with the given number of hosts has no leader.
func NoLeader(hosts int) string {
	return fmt.Sprintf("no leader is known: are %d of the site's %d hosts up and connected?", hosts/2+1, hosts)
}

// Is makes errors.Is(err, ErrNotLeader) true.
func (e *NotLeaderError) Is(target error) bool { return target == ErrNotLeader }

// Propose submits a command and waits until this host has applied it. The state machine may reject the command; see
// Result.Err. The error is ErrNotLeader if the command was never appended to the Raft log, and ErrUnknownFate if the
// outcome is unknown.
func (l *Log) Propose(ctx context.Context, c replicated.Command) (replicated.Result, error) {
	r := l.running()
	if term, _ := r.leads(); term == 0 {
		return replicated.Result{}, l.notLeaderError()
	}
	b, err := c.Encode()
	if err != nil {
		return replicated.Result{}, fmt.Errorf("propose: %w", err)
	}
	wait := l.stream.timeouts.apply()
	if deadline, ok := ctx.Deadline(); ok {
		wait = max(min(wait, time.Until(deadline)), time.Millisecond) // 0 would mean no limit
	}
	future := r.raft.Apply(b, wait)
	answered := make(chan error, 1)
	go func() { answered <- future.Error() }()
	select {
	case err = <-answered:
	case <-ctx.Done():
		return replicated.Result{}, fmt.Errorf("propose: %w: %w", ErrUnknownFate, ctx.Err())
	}
	switch {
	case err == nil:
		return future.Response().(replicated.Result), nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout),
		errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return replicated.Result{}, l.notLeaderError()
	}
	return replicated.Result{}, fmt.Errorf("propose: %w: %w", ErrUnknownFate, err)
}

// notLeaderError returns a NotLeaderError that names the current leader.
func (l *Log) notLeaderError() error { return &NotLeaderError{l.otherLeader(), len(l.peers())} }

// otherLeader returns the name of the Raft leader, or "" if this host is the leader but does not accept commands yet.
// Returning this host's own name would make it forward requests to itself in a loop.
func (l *Log) otherLeader() string {
	if id := l.Leader(); id != l.cfg.ID {
		return id
	}
	return ""
}

// StepDown transfers the leadership to another host. Call it before this host shuts down.
func (l *Log) StepDown() error {
	if err := l.running().raft.LeadershipTransfer().Error(); err != nil {
		return fmt.Errorf("hand over leadership: %w", err)
	}
	return nil
}
