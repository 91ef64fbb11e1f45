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

// relayAfter is the minimum time to wait for the leader before asking the other hosts to relay a lease request.
// A reachable leader responds within milliseconds, or later on slow hosts (see election_ms).
const relayAfter = 300 * time.Millisecond

// AskLease asks the leader for this host's lease and posts the response to the agent. If there is no response, it posts
// nothing, and the agent sends a new request. A lease runs from the time at which its request was sent.
func (m *Member) AskLease(ctx context.Context, a agent.AskLease) {
	if m.WatchdogErr() != nil {
		return // a host without a watchdog must not run guests; the watchdog has reported the fault
	}
	bounded, cancel := context.WithTimeout(ctx, m.timing().Lease/2)
	defer cancel()
	request := api.LeaseRequest{
		AskedAt:         a.AskedAt,
		Applied:         a.Applied,
		Sender:          m.Raft.Identity(),
		Hardware:        m.Hardware(),
		WatchdogTimeout: a.WatchdogTimeout,
	}
	var got leaseAnswer
	if leader := m.Raft.Leader(); leader == m.Self {
		got = m.serveLease(bounded, m.Self, request)
	} else {
		routes := leaseRoutes{
			relayAfter: max(relayAfter, config.Ms(m.Config.Current().Timing.ElectionMs)/4),
			leader:     leader,
			others:     m.Others(),
			ask: func(bounded context.Context, host string, r api.LeaseRequest) (api.LeaseAnswer, error) {
				return api.PeerLease.Call(bounded, m.OverDatagrams(host), r)
			},
		}
		answer, err := routes.lease(bounded, request)
		if err != nil {
			if !m.leaseFailing.Swap(true) {
				m.Log.Warn("lease requests are failing; this host cannot run guests once its lease expires",
					"leader", leader, "error", err)
			}
			return
		}
		got = leaseAnswer{
			granted: answer.Granted,
			decided: answer.Decided,
			index:   answer.Index,
			reason:  answer.Reason,
			terms:   answer.Terms,
			log:     answer.Log,
		}
	}
	if m.leaseFailing.Swap(false) {
		m.Log.Info("lease requests are answered again")
	}
	if got.decided {
		m.neighbours.answered(a.AskedAt)
	}
	m.Loop.Post(ctx, agent.LeaseReply{
		AskedAt: a.AskedAt,
		Granted: got.granted,
		Index:   got.index,
		Why:     got.reason,
		Terms:   got.terms,
		Log:     got.log,
	})
}

// leaseRoutes lists the hosts through which this host can request a lease.
type leaseRoutes struct {
	relayAfter time.Duration
	leader     string   // empty if no leader is known
	others     []string // every other host, the leader included
	ask        func(ctx context.Context, host string, r api.LeaseRequest) (api.LeaseAnswer, error)
}

// lease sends the request to the leader. If the leader is unknown or slow, it also asks the other hosts to relay the
// request, because the network may be cut only between this host and the leader. It returns the first grant.
// Without a grant it returns a refusal, preferably from a leader.
func (d leaseRoutes) lease(ctx context.Context, r api.LeaseRequest) (api.LeaseAnswer, error) {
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
			relay() // ask the other hosts even after a refusal, because one of them may know a newer leader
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
	return api.LeaseAnswer{}, fmt.Errorf("no host responded: %w", errors.Join(errs...))
}
