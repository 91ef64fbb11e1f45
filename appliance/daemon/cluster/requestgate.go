package cluster

import (
	"context"
	"maps"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

// commandGate serialises, on the leader, the commands that take hosts out of service. Otherwise two commands could each
// pass the check against the same old state, and together remove too many hosts.
type commandGate struct {
	mu sync.Mutex

	term        func() uint64           // the term in which this host leads, or 0
	state       func() replicated.State // the state after the commands applied so far
	unreachable func() []string         // the hosts that this leader has lost contact with
	votes       func() map[string]bool  // the voters in the Raft configuration
	propose     func(context.Context, replicated.Command) (replicated.Result, error)
	// mayLeave returns an error if the Raft cluster cannot afford to lose the host.
	mayLeave func(host string) error
	timeout  time.Duration // timeout of a proposal
}

func (m *Member) newCommandGate() *commandGate {
	return &commandGate{
		term:        m.Raft.Term,
		state:       m.Raft.State,
		votes:       m.Raft.Votes,
		propose:     m.Raft.Propose,
		mayLeave:    m.Raft.MayLeave,
		timeout:     m.Config.Current().Timing.PeerTimeout(ProposeTimeout),
		unreachable: func() []string { return m.UnreachableServers(m.Self) },
	}
}

// submit checks a command and proposes it to the local Raft node.
func (a *commandGate) submit(ctx context.Context, c replicated.Command) (replicated.Result, error) {
	term := a.term()
	if c.SetMaintenance == nil && c.RemoveHost == nil || term == 0 {
		return a.propose(ctx, c) // on a follower, the error names the leader
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	// The caller may disconnect before the command is applied. Keep waiting, because the next command must see it.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.timeout)
	defer cancel()
	if refused := Admit(a.state(), a.votes(), a.unreachable(), c); refused != nil {
		return replicated.Result{Version: replicated.CommandVersion, Code: refused.Code, Text: refused.Text}, nil
	}
	if c.RemoveHost != nil {
		if err := a.mayLeave(c.RemoveHost.Host); err != nil {
			return replicated.Result{
				Version: replicated.CommandVersion,
				Code:    replicated.NoQuorum,
				Text:    api.ErrorText(err),
			}, nil
		}
	}
	c.Term = term // reject the command if another leader has appended entries since the check
	return a.propose(ctx, c)
}

// Admit is like replicated.Admit, but counts the quorum as WithVoters does.
func Admit(s replicated.State, votes map[string]bool, unreachable []string, c replicated.Command) *replicated.Refusal {
	if c.SetMaintenance != nil {
		s = WithVoters(s, votes)
	}
	return replicated.Admit(s, unreachable, c)
}

// WithVoters returns the state in which to count a quorum. In a site that is still being built, only the first server
// votes until two more hosts run. The cluster state does not show that, so the result then has only that server.
func WithVoters(s replicated.State, votes map[string]bool) replicated.State {
	if len(votes) == 1 {
		s.Hosts = maps.Clone(s.Hosts)
		maps.DeleteFunc(s.Hosts, func(name string, _ replicated.Host) bool { return !votes[name] })
	}
	return s
}
