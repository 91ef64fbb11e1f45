package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
)

// Order enters a person's order into the log; a refusal says why. It returns when this
// host has applied it.
func (m *Member) Order(ctx context.Context, c replicated.Command) error {
	ctx, cancel := context.WithTimeout(ctx, m.Config.Current().Timing.Patience(ProposeTimeout))
	defer cancel()
	r, err := acrossElection(ctx, func() (replicated.Result, error) { return m.enter(ctx, c, false) })
	if errors.Is(err, errNotEntered) {
		return &api.Refusal{Code: "no-leader", Text: err.Error()}
	}
	if err != nil {
		return fmt.Errorf("it may or may not be carried out, see `bumpless events`: %w", err)
	}
	if refused := r.Err(); refused != nil {
		return Refusal(refused)
	}
	m.applied(ctx, r.Index)
	return nil
}

// acrossElection calls submit until the command has reached a leader's log, for up to leaderWait. A user's
// request therefore survives a change of the leader. A command whose fate is unknown is never repeated.
func acrossElection(ctx context.Context, submit func() (replicated.Result, error)) (replicated.Result, error) {
	const retryInterval = 50 * time.Millisecond
	for end := time.Now().Add(leaderWait); ; {
		r, err := submit()
		if !errors.Is(err, errNotEntered) || time.Now().After(end) || !clock.Pause(ctx, retryInterval) {
			return r, err
		}
	}
}

// StateForOrder is the newest state, by which an order is judged. Without a leader none can be
// entered, and a dry run has to say so too.
func (m *Member) StateForOrder(ctx context.Context) (replicated.State, error) {
	hadLeader := m.Raft.Leader() != ""
	state := m.NewestState(ctx)
	if hadLeader && m.Raft.Leader() == "" { // the leadership has changed hands just now
		state = m.NewestState(ctx)
	}
	if m.Raft.Leader() == "" {
		return state, &api.Refusal{Code: "no-leader", Text: raftlog.NoLeader(len(m.Config.Current().Hosts))}
	}
	return state, nil
}

// NewestState is the state as the leader had it when it was asked: an order that was
// given through another host a moment ago must not be judged by the time before
// it. When the leader does not answer, what is known here has to do; the log
// judges every order once more.
func (m *Member) NewestState(ctx context.Context) replicated.State {
	ctx, cancel := context.WithTimeout(ctx, m.Config.Current().Timing.Patience(ProposeTimeout))
	defer cancel()
	if leader := m.AwaitLeader(ctx); leader != "" && leader != m.Self {
		if s, err := api.GetStatus.Call(ctx, m.Peer(leader), api.Nothing{}); err == nil {
			m.applied(ctx, s.Index)
		}
	}
	return m.Loop.State()
}

// AwaitLeader waits for one to be known: a host that has just come back knows nothing
// of the site before it has heard from the leader. "" when ctx ends first.
func (m *Member) AwaitLeader(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for {
		if leader := m.Raft.Leader(); leader != "" {
			return leader
		}
		select {
		case <-time.After(appliedPoll):
		case <-ctx.Done():
			return ""
		}
	}
}

// applied waits until this host has applied the log up to index: whoever gave
// the order and asks next must not be told of the time before it. When ctx ends
// first, the order stands all the same.
func (m *Member) applied(ctx context.Context, index uint64) {
	for m.Loop.State().Index < index {
		select {
		case <-time.After(appliedPoll):
		case <-ctx.Done():
			return
		}
	}
}

const (
	appliedPoll = 5 * time.Millisecond
	leaderWait  = 2 * time.Second // some elections; without a leader no order is entered anyway
)

// Refusal is a refusal of the log in the API's form; any other error stays as it is.
func Refusal(err error) error {
	var r *replicated.Refusal
	if errors.As(err, &r) {
		return &api.Refusal{Code: string(r.Code), Text: r.Text}
	}
	return err
}
