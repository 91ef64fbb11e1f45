package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// leaseAnswer is the leader's response to a lease request.
type leaseAnswer struct {
	granted bool
	decided bool // the leader's agent either granted or refused the lease
	index   uint64
	reason  string
	terms   agent.Terms
	log     replicated.Lineage
}

// leaseWaiters holds the lease requests that are waiting for the decision of the leader's agent. The same request may
// arrive over several routes, so each request can have several waiters.
type leaseWaiters struct {
	mu      sync.Mutex
	waiting map[string][]chan leaseAnswer
}

func leaseKey(host string, askedAt time.Duration) string {
	return fmt.Sprintf("%s/%d", host, askedAt)
}

func (d *leaseWaiters) wait(host string, askedAt time.Duration) (<-chan leaseAnswer, func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waiting == nil {
		d.waiting = map[string][]chan leaseAnswer{}
	}
	key := leaseKey(host, askedAt)
	ch := make(chan leaseAnswer, 1)
	d.waiting[key] = append(d.waiting[key], ch)
	return ch, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.waiting[key] = slices.DeleteFunc(d.waiting[key], func(c chan leaseAnswer) bool {
			return c == ch
		}); len(d.waiting[key]) == 0 {
			delete(d.waiting, key)
		}
	}
}

func (d *leaseWaiters) answer(host string, askedAt time.Duration, a leaseAnswer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, ch := range d.waiting[leaseKey(host, askedAt)] {
		select {
		case ch <- a:
		default: // already answered; keep the first answer
		}
	}
}

// serveLease handles a lease request on the leader. It first confirms the leadership with a quorum, which must happen
// AFTER the request arrived. It then waits for the agent's decision.
func (m *Member) serveLease(ctx context.Context, host string, r api.LeaseRequest) leaseAnswer {
	index, err := m.Raft.ConfirmLease(ctx, host)
	if err != nil {
		return leaseAnswer{reason: api.ErrorText(err)}
	}
	answer, forget := m.leases.wait(host, r.AskedAt)
	defer forget()
	m.Loop.Post(ctx, agent.LeaseRequested{
		Host:            host,
		AskedAt:         r.AskedAt,
		Verified:        true,
		Index:           index,
		Applied:         r.Applied,
		Sender:          r.Sender,
		Hardware:        r.Hardware,
		WatchdogTimeout: r.WatchdogTimeout,
	})
	select {
	case a := <-answer:
		return a
	case <-ctx.Done():
		return leaseAnswer{reason: "the leader did not decide in time"}
	}
}

// Lease handles api.PeerLease. The leader decides the request. Any other host relays it to the leader if r.Forward
// is set.
//
// Relaying does not affect safety:
//   - The leader counts the failover delay from its grant. The requester counts its lease from AskedAt on its own
//     clock, which precedes the grant on every route. A delayed request or response therefore only shortens the
//     lease, possibly to nothing (see leaseReply in ha/agent).
//   - A duplicate or replayed request makes the grant more recent, so the leader only waits longer.
//   - The response returns in the requester's own session. After a reboot resets the clock, the new daemon
//     cannot receive a response meant for the old one.
//   - The relay authenticates as a member with its certificate, and is trusted like the leader (SECURITY.md).
//
// A relayed request is never relayed again. This prevents loops and limits the cost to one extra request per host.
func (m *Member) Lease(ctx context.Context, host string, r api.LeaseRequest) (api.LeaseAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, m.timing().Lease/2)
	defer cancel()
	leader := m.awaitLeader(ctx)
	if r.OnBehalfOf != "" {
		host = r.OnBehalfOf
	} else if r.Forward && leader != m.Self {
		if leader == "" || leader == host {
			return api.LeaseAnswer{Reason: m.Self + " knows no other leader"}, nil
		}
		r.Forward, r.OnBehalfOf = false, host
		return api.PeerLease.Call(ctx, m.OverDatagrams(leader), r)
	}
	a := m.serveLease(ctx, host, r)
	return api.LeaseAnswer{
		Granted: a.granted,
		Decided: a.decided,
		Index:   a.index,
		Reason:  a.reason,
		Terms:   a.terms,
		Log:     a.log,
	}, nil
}

// awaitLeader returns the leader, or "" if none is known. If an election is in progress, it waits up to one election
// timeout for the result. After an outage, the requester may have too little time left for another request.
func (m *Member) awaitLeader(ctx context.Context) string {
	m.Loop.AwaitWithin(ctx, m.timing().Election, func(replicated.State) bool {
		leader := m.Raft.Leader()
		return leader != "" && (leader != m.Self || m.Loop.Summary().Leader)
	})
	return m.Raft.Leader()
}

// Grant responds to a lease request that the agent has granted.
func (m *Member) Grant(a agent.GrantLease) {
	m.leases.answer(a.Host, a.AskedAt,
		leaseAnswer{granted: true, decided: true, index: a.Index, terms: a.Terms, log: a.Log})
}

// Refuse responds to a lease request that the agent has refused.
func (m *Member) Refuse(a agent.RefuseLease) {
	m.leases.answer(a.Host, a.AskedAt, leaseAnswer{decided: true, reason: a.Why})
}
