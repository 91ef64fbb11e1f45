package agent

import (
	"fmt"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// NotLeader names the term of an explanation that was made without knowing which
// hosts are in contact.
const NotLeader = "not-leader"

// Explain says where the guest would go now, every host's cost, and what an
// automatic move of it waits for. It knows of contact only on the leader.
func (a Agent) Explain(now time.Duration, guest string) (plan.Explanation, error) {
	g, ok := a.state.Guests[guest]
	if !ok {
		return plan.Explanation{}, fmt.Errorf("explain: %s", replicated.UnknownGuest(guest).Text)
	}
	e := a.choose(now, g)
	for _, host := range sortedKeys(g.MayRun) {
		silent := a.silence(now, host)
		if a.leader.leads && host != a.cfg.Self && silent > a.TimingBound().AskInterval()*2 {
			if g.OutlivesWaiting() {
				e.Terms = append(e.Terms, plan.Term{Name: "proof", Value: 1,
					Reason: "host " + host + " is silent, and the guest may run on there in isolation: it is started elsewhere when a fence device reads that the host is off, or a person says so with `bumpless confirm-off " + host + "`"})
				continue
			}
			left := (a.TimingBound().FailoverDelay() - silent).Seconds()
			e.Terms = append(e.Terms, plan.Term{Name: "failover-delay", Value: max(left, 0), Unit: "s",
				Reason: "host " + host + " is silent; its copy counts as alive until it is proved stopped"})
		}
	}
	for _, stay := range plan.Stranded(a.facts(now)) {
		if stay.Guest == guest {
			e.Terms = append(e.Terms, plan.Term{Name: "nowhere-to-go", Value: 1, Reason: stay.Warning()})
		}
	}
	if !a.leader.leads {
		e.Terms = append(e.Terms, plan.Term{Name: NotLeader, Value: 1, Reason: "host " + a.cfg.Self + " does not lead: which hosts are in contact is known to the leader only"})
	}
	return e, nil
}
