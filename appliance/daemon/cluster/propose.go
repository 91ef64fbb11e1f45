package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/agent"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
)

// ProposeTimeout bounds a proposal: past it its fate is unknown, which the agent
// treats as such.
const ProposeTimeout = 5 * time.Second

// errNotEntered marks a proposal that certainly never entered the log.
var errNotEntered = errors.New("not entered into the log")

// CarryProposal enters the command into the log. Only a fate that is certain is
// reported: a refusal, or a command that never entered.
func (m *Member) CarryProposal(ctx context.Context, a agent.Propose) {
	bounded, cancel := context.WithTimeout(ctx, m.Config.Current().Timing.Patience(ProposeTimeout))
	defer cancel()
	a.Command.By.AtMs = time.Now().UnixMilli()
	result, err := m.enter(bounded, a.Command, a.LocalOnly)
	var failed agent.ProposalFailed
	switch {
	case err == nil && result.OK():
		return
	case err == nil:
		failed = agent.ProposalFailed{Key: a.ProposalKey, Code: result.Code, Why: result.Text}
	case errors.Is(err, errNotEntered):
		failed = agent.ProposalFailed{Key: a.ProposalKey, Why: err.Error()}
	default:
		m.Log.Warn("propose: the outcome is unknown", "key", a.ProposalKey, "error", err)
		return
	}
	m.Log.Info("proposal failed", "key", failed.Key, "code", failed.Code, "reason", failed.Why)
	m.Loop.Post(ctx, failed)
}

// enter proposes to the own log when this host leads, and through the leader
// otherwise.
func (m *Member) enter(ctx context.Context, c replicated.Command, localOnly bool) (replicated.Result, error) {
	leader := m.Raft.Leader()
	switch {
	case leader == m.Self || localOnly:
		r, err := m.gate.enter(ctx, c)
		if errors.Is(err, raftlog.ErrNotLeader) {
			err = fmt.Errorf("%w: %w", errNotEntered, err)
		}
		return r, err
	case leader == "":
		return replicated.Result{}, fmt.Errorf("%w: %s", errNotEntered, raftlog.NoLeader(len(m.Config.Current().Hosts)))
	}
	return m.enterThrough(ctx, leader, c)
}

func (m *Member) enterThrough(ctx context.Context, leader string, c replicated.Command) (replicated.Result, error) {
	b, err := c.Encode()
	if err != nil {
		return replicated.Result{}, fmt.Errorf("%w: %w", errNotEntered, err)
	}
	answer, err := api.PeerPropose.Call(ctx, m.Peer(leader), api.ProposeRequest{Command: b})
	if err != nil {
		return replicated.Result{}, err
	}
	if answer.NotAppended {
		return replicated.Result{}, fmt.Errorf("%w: %s", errNotEntered, answer.Reason)
	}
	if answer.Reason != "" {
		return replicated.Result{}, errors.New(answer.Reason)
	}
	var r replicated.Result
	if err := json.Unmarshal(answer.Result, &r); err != nil {
		return r, fmt.Errorf("the leader's answer: %w", err)
	}
	return r, nil
}

// Propose handles api.PeerPropose: another host's command enters this
// leader's log. A host speaks for itself and for the people it has identified,
// never for another host; what a leader knows by itself is never forwarded.
func (m *Member) Propose(ctx context.Context, host string, r api.ProposeRequest) (api.ProposeAnswer, error) {
	c, err := replicated.DecodeCommand(r.Command)
	if err != nil {
		return api.ProposeAnswer{}, &api.Refusal{Code: "malformed", Text: err.Error()}
	}
	if !replicated.MayForward(m.Raft.State(), host, c) {
		return api.ProposeAnswer{}, &api.Refusal{Code: "permission-denied", Text: "host " + host + " may not propose this"}
	}
	result, err := m.enter(ctx, c, true)
	switch {
	case errors.Is(err, errNotEntered):
		return api.ProposeAnswer{NotAppended: true, Reason: err.Error()}, nil
	case err != nil:
		return api.ProposeAnswer{Reason: err.Error()}, nil
	}
	raw, err := json.Marshal(result)
	return api.ProposeAnswer{Result: raw}, err
}
