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

// ProposeTimeout is the timeout of a Raft proposal. After a timeout, the agent treats the outcome as unknown.
const ProposeTimeout = 5 * time.Second

// errNotAppended marks a proposal that was definitely not appended to the Raft log.
var errNotAppended = errors.New("the command was not appended to the Raft log")

// SubmitProposal proposes a Raft command for the agent. It reports a failure to the agent only if the failure is
// certain, which means that the command was rejected or never appended.
func (m *Member) SubmitProposal(ctx context.Context, a agent.Propose) {
	bounded, cancel := context.WithTimeout(ctx, m.Config.Current().Timing.PeerTimeout(ProposeTimeout))
	defer cancel()
	a.Command.By.AtMs = time.Now().UnixMilli()
	result, err := m.submit(bounded, a.Command, a.LocalOnly)
	var failed agent.ProposalFailed
	switch {
	case err == nil && result.OK():
		return
	case err == nil:
		failed = agent.ProposalFailed{Key: a.ProposalKey, Code: result.Code, Why: result.Text}
	case errors.Is(err, errNotAppended):
		failed = agent.ProposalFailed{Key: a.ProposalKey, Why: api.ErrorText(err)}
	default:
		m.Log.Warn("the outcome of a Raft proposal is unknown", "key", a.ProposalKey, "error", err)
		return
	}
	m.Log.Info("proposal failed", "key", failed.Key, "code", failed.Code, "reason", failed.Why)
	m.Loop.Post(ctx, failed)
}

// submit proposes c locally if this host is the leader or localOnly is set. Otherwise it forwards c to the leader.
func (m *Member) submit(ctx context.Context, c replicated.Command, localOnly bool) (replicated.Result, error) {
	leader := m.Raft.Leader()
	switch {
	case leader == m.Self || localOnly:
		r, err := m.gate.submit(ctx, c)
		if errors.Is(err, raftlog.ErrNotLeader) {
			err = fmt.Errorf("%w: %w", errNotAppended, err)
		}
		return r, err
	case leader == "":
		return replicated.Result{}, fmt.Errorf("%w: %s", errNotAppended,
			raftlog.NoLeader(len(m.Config.Current().Hosts)))
	}
	return m.forward(ctx, leader, c)
}

func (m *Member) forward(ctx context.Context, leader string, c replicated.Command) (replicated.Result, error) {
	b, err := c.Encode()
	if err != nil {
		return replicated.Result{}, fmt.Errorf("%w: %w", errNotAppended, err)
	}
	request := api.ProposeRequest{Command: b}
	if route := api.RouteOf(ctx); route != nil {
		request.Route = route.Name
	}
	answer, err := api.PeerPropose.Call(ctx, m.Peer(leader), request)
	if err != nil {
		return replicated.Result{}, err
	}
	if answer.NotAppended {
		return replicated.Result{}, fmt.Errorf("%w: %s", errNotAppended, answer.Reason)
	}
	if answer.Reason != "" {
		return replicated.Result{}, errors.New(answer.Reason)
	}
	var r replicated.Result
	if err := json.Unmarshal(answer.Result, &r); err != nil {
		return r, fmt.Errorf("decode the leader's response: %w", err)
	}
	return r, nil
}

// Propose handles api.PeerPropose, which forwards another host's Raft command to this leader. A host may propose on
// its own behalf, but never for another host. A command for a user is recorded and limited as the host's statement; see
// replicated.Command.From. Commands that record the leader's own observations cannot be forwarded.
func (m *Member) Propose(ctx context.Context, host string, r api.ProposeRequest) (api.ProposeAnswer, error) {
	c, err := replicated.DecodeCommand(r.Command)
	if err != nil {
		return api.ProposeAnswer{}, api.Refusef("malformed", "%v", err)
	}
	if !replicated.MayForward(m.Raft.State(), host, c) {
		return api.ProposeAnswer{}, api.Refusef("permission-denied", "host %s may not propose this command", host)
	}
	if err := authorise(api.RouteNamed(r.Route), c); err != nil {
		return api.ProposeAnswer{}, err
	}
	result, err := m.submit(ctx, c.From(host), true)
	switch {
	case errors.Is(err, errNotAppended):
		return api.ProposeAnswer{NotAppended: true, Reason: api.ErrorText(err)}, nil
	case err != nil:
		return api.ProposeAnswer{Reason: api.ErrorText(err)}, nil
	}
	raw, err := json.Marshal(result)
	return api.ProposeAnswer{Result: raw}, err
}
