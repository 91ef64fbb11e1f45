package cluster

import (
	"context"
	"sync"
	"time"

	"bumpless/ha/replicated"
)

// orderGate is where a leader decides what enters its log. Two orders that only
// together take too many hosts out of service must not both be judged by the state
// before either of them.
type orderGate struct {
	mu sync.Mutex

	term    func() uint64           // in which this host leads, 0 when it does not
	state   func() replicated.State // as the log has made it so far
	silent  func() []string         // hosts that this leader does not hear of
	propose func(context.Context, replicated.Command) (replicated.Result, error)
	// mayLeave says why the log cannot do without a host.
	mayLeave func(host string) error
	wait     time.Duration // for the log
}

func (m *Member) newOrderGate() *orderGate {
	return &orderGate{term: m.Raft.Term, state: m.Raft.State, propose: m.Raft.Propose, mayLeave: m.Raft.MayLeave, wait: m.Config.Current().Timing.Patience(ProposeTimeout),
		silent: func() []string { return m.SilentServers(context.Background(), m.Self) }}
}

// enter a command into the own log.
func (a *orderGate) enter(ctx context.Context, c replicated.Command) (replicated.Result, error) {
	term := a.term()
	if c.SetMaintenance == nil && c.RemoveHost == nil || term == 0 {
		return a.propose(ctx, c) // what does not lead is told who does
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	// Whoever gave the order may go away before it is applied, and the next order
	// has to see it all the same.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.wait)
	defer cancel()
	if refused := replicated.Admit(a.state(), a.silent(), c); refused != nil {
		return replicated.Result{Version: replicated.CommandVersion, Code: refused.Code, Text: refused.Text}, nil
	}
	if c.RemoveHost != nil {
		if err := a.mayLeave(c.RemoveHost.Host); err != nil {
			return replicated.Result{Version: replicated.CommandVersion, Code: replicated.NoQuorum, Text: err.Error()}, nil
		}
	}
	c.Term = term // another leader may have entered something meanwhile
	return a.propose(ctx, c)
}
