package agent

import (
	"fmt"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// NotLeader is the name of a plan.Term that marks an explanation as incomplete. It is added by a host that is not the
// Raft leader, and so does not know which hosts are reachable.
const NotLeader = "not-leader"

// Explain returns the host that the guest would be placed on now, the cost of every host, and anything that delays an
// automatic move. Only the leader knows which hosts are reachable. Explain returns an error if the guest is unknown.
func (a Agent) Explain(now time.Duration, guest string) (plan.Explanation, error) {
	g, ok := a.state.Guests[guest]
	if !ok {
		return plan.Explanation{}, fmt.Errorf("explain: %s", replicated.UnknownGuest(guest).Text)
	}
	e := a.choose(now, g)
	if g.Owner != "" && e.To != "" {
		e.Reason = "it is on host " + g.Owner + "; if it had to move: " + e.Reason
	}
	e.Failover = g.Policy
	if _, e.FailoverReason = a.state.FailoverOf(g); g.Policy != g.WantedPolicy {
		e.FailoverReason = fmt.Sprintf("it becomes %s once host %s has accepted that, because %s",
			g.WantedPolicy, g.Owner, e.FailoverReason)
	}
	for _, host := range sortedKeys(g.MayRun) {
		sinceGrant := a.sinceLastGrant(now, host)
		if a.leader.leads && host != a.cfg.Self && sinceGrant > a.TimingBound().AskInterval()*2 {
			if g.OutlivesWaiting() {
				until := "it is started elsewhere once a fence device reports that the host is off, or you confirm that"
				if g.Policy == plan.Pinned {
					until = "it is started elsewhere only after you confirm that the host is off"
				}
				e.Terms = append(e.Terms, plan.Term{
					Name:  "proof",
					Value: 1,
					Reason: "host " + host + " is unreachable, and the guest may still be running there; " + until +
						" with `bumpless host confirm-off " + host + "`",
				})
				continue
			}
			left := (a.TimingBound().FailoverDelay() - sinceGrant).Seconds()
			e.Terms = append(e.Terms, plan.Term{
				Name:   "failover-delay",
				Value:  max(left, 0),
				Unit:   "s",
				Reason: "host " + host + " is unreachable; failover waits until the guest is proved stopped there",
			})
		}
	}
	if !a.leader.leads {
		e.Terms = append(e.Terms, plan.Term{
			Name:   NotLeader,
			Value:  1,
			Reason: "host " + a.cfg.Self + " is not the leader, so it does not know which hosts are reachable",
		})
	}
	return e, nil
}
