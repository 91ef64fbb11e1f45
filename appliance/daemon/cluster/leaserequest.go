package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/agent"
)

// relayAfter is how long the leader has to answer by itself, at least, before the other hosts
// are asked to pass the request on. A leader that is reached answers in some milliseconds, on
// slow hosts (election_ms) in more.
const relayAfter = 300 * time.Millisecond

// AskLease is the asker's side. A request that gets no answer is not reported:
// the agent asks again, and the lease counts from the moment of asking.
func (m *Member) AskLease(ctx context.Context, a agent.AskLease) {
	if m.WatchdogTrouble() != nil {
		return // said already: without a watchdog this host must run no guest
	}
	bounded, cancel := context.WithTimeout(ctx, m.timing().Lease/2)
	defer cancel()
	request := api.LeaseRequest{AskedAt: a.AskedAt, Boot: m.Boot, Hardware: m.Hardware(), WatchdogTimeout: a.WatchdogTimeout}
	var got leaseAnswer
	if leader := m.Raft.Leader(); leader == m.Self {
		got = m.serveLease(bounded, m.Self, request)
	} else {
		desks := leaseDesks{relayAfter: max(relayAfter, config.Ms(m.Config.Current().Timing.ElectionMs)/4), leader: leader, others: m.Others(), ask: func(bounded context.Context, host string, r api.LeaseRequest) (api.LeaseAnswer, error) {
			return api.PeerLease.Call(bounded, m.Peer(host), r)
		}}
		answer, err := desks.lease(bounded, request)
		if err != nil {
			m.Log.Warn("ask for a lease", "leader", leader, "error", err)
			return
		}
		got = leaseAnswer{granted: answer.Granted, decided: answer.Decided, index: answer.Index, why: answer.Reason, terms: answer.Terms}
	}
	if got.decided {
		m.neighbours.answered(a.AskedAt)
	}
	m.Loop.Post(ctx, agent.LeaseReply{AskedAt: a.AskedAt, Granted: got.granted, Index: got.index, Why: got.why, Terms: got.terms})
}

// leaseDesks are the hosts that a lease can come through.
type leaseDesks struct {
	relayAfter time.Duration
	leader     string   // "" when this host knows none
	others     []string // every other host, the leader included
	ask        func(ctx context.Context, host string, r api.LeaseRequest) (api.LeaseAnswer, error)
}

// lease asks the leader, and has the others pass the request on when it does not answer
// soon, or is not known: the network may be cut between two hosts only. The first grant
// counts. Without one it returns a refusal, one of a leader if there is one.
func (d leaseDesks) lease(ctx context.Context, r api.LeaseRequest) (api.LeaseAnswer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type reply struct {
		host string
		api.LeaseAnswer
		err error
	}
	replies, open := make(chan reply, len(d.others)), 0
	ask := func(host string, r api.LeaseRequest) {
		open++
		go func() {
			a, err := d.ask(ctx, host, r)
			replies <- reply{host, a, err}
		}()
	}
	relayed := false
	relay := func() {
		if relayed {
			return
		}
		relayed = true
		r.Forward = true
		for _, host := range d.others {
			if host != d.leader {
				ask(host, r)
			}
		}
	}
	if d.leader == "" {
		relay()
	} else {
		ask(d.leader, r)
	}
	wait := time.NewTimer(d.relayAfter)
	defer wait.Stop()
	var refusal *api.LeaseAnswer
	var errs []error
	for open > 0 {
		select {
		case a := <-replies:
			open--
			switch {
			case a.err == nil && a.Granted:
				return a.LeaseAnswer, nil
			case a.err != nil:
				errs = append(errs, a.err)
			case refusal == nil || a.Decided:
				refusal = &a.LeaseAnswer
			}
			relay() // also after a refusal: another host may know a newer leader
		case <-wait.C:
			relay()
		}
	}
	if refusal != nil {
		return *refusal, nil
	}
	if len(errs) == 0 {
		return api.LeaseAnswer{}, errors.New("the site has no other host")
	}
	return api.LeaseAnswer{}, fmt.Errorf("by no way: %w", errors.Join(errs...))
}
