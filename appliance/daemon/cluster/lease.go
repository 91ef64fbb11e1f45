package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/agent"
)

// leaseAnswer is the leader's answer to one request.
type leaseAnswer struct {
	granted bool
	decided bool // by the agent, either way
	index   uint64
	why     string
	terms   agent.Terms
}

// leaseDesk (at the leader) holds the requests that wait for the agent's answer. One request
// may come over several ways, and each of them waits.
type leaseDesk struct {
	mu      sync.Mutex
	waiting map[string][]chan leaseAnswer
}

func leaseKey(host string, askedAt time.Duration) string {
	return fmt.Sprintf("%s/%d", host, askedAt)
}

func (d *leaseDesk) wait(host string, askedAt time.Duration) (<-chan leaseAnswer, func()) {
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
		if d.waiting[key] = slices.DeleteFunc(d.waiting[key], func(c chan leaseAnswer) bool { return c == ch }); len(d.waiting[key]) == 0 {
			delete(d.waiting, key)
		}
	}
}

func (d *leaseDesk) answer(host string, askedAt time.Duration, a leaseAnswer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, ch := range d.waiting[leaseKey(host, askedAt)] {
		select {
		case ch <- a:
		default: // answered already; the first answer stands
		}
	}
}

// serveLease is the leader's side of a request: it has a quorum confirm that
// this host still leads, AFTER the request came in, and lets the agent decide.
func (m *Member) serveLease(ctx context.Context, host string, r api.LeaseRequest) leaseAnswer {
	index, err := m.Raft.Confirm(ctx)
	if err != nil {
		return leaseAnswer{why: err.Error()}
	}
	answer, forget := m.leases.wait(host, r.AskedAt)
	defer forget()
	m.Loop.Post(ctx, agent.LeaseRequested{Host: host, AskedAt: r.AskedAt, Verified: true, Index: index, Boot: r.Boot, Hardware: r.Hardware,
		WatchdogTimeout: r.WatchdogTimeout})
	select {
	case a := <-answer:
		return a
	case <-ctx.Done():
		return leaseAnswer{why: "the leader did not decide in time"}
	}
}

// Lease handles api.PeerLease: the leader grants, another host passes the request on
// when it is asked to.
//
// Passing on changes nothing about safety. The leader counts its waiting period from its
// own grant; the asker counts its lease from AskedAt on its own clock, which was before
// the leader heard of it, whatever way the request took. So a request or an answer that
// is late only makes the lease shorter, and one that is too late makes none (ha/agent:
// leaseReply). A request that comes twice, or again later, moves the leader's grant
// towards now: it waits longer. An answer cannot reach another daemon than the one that
// asked, since it comes back on the asker's own connections; so a clock that begins anew
// with the next boot meets no answer of the last one. The host that passes on proves by
// its certificate that it is a member, and is believed as the leader is (SECURITY.md).
//
// A request that was passed on is never passed on again: nothing goes round in circles,
// and a request costs at most one more for each host.
func (m *Member) Lease(ctx context.Context, host string, r api.LeaseRequest) (api.LeaseAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, m.timing().Lease/2)
	defer cancel()
	if r.OnBehalfOf != "" {
		host = r.OnBehalfOf
	} else if leader := m.Raft.Leader(); r.Forward && leader != m.Self {
		if leader == "" || leader == host {
			return api.LeaseAnswer{Reason: m.Self + " knows no other leader"}, nil
		}
		r.Forward, r.OnBehalfOf = false, host
		return api.PeerLease.Call(ctx, m.Peer(leader), r)
	}
	a := m.serveLease(ctx, host, r)
	return api.LeaseAnswer{Granted: a.granted, Decided: a.decided, Index: a.index, Reason: a.why, Terms: a.terms}, nil
}

// Grant answers the request that the agent has granted.
func (m *Member) Grant(a agent.GrantLease) {
	m.leases.answer(a.Host, a.AskedAt, leaseAnswer{granted: true, decided: true, index: a.Index, terms: a.Terms})
}

// Refuse answers the request that the agent has refused.
func (m *Member) Refuse(a agent.RefuseLease) {
	m.leases.answer(a.Host, a.AskedAt, leaseAnswer{decided: true, why: a.Why})
}
