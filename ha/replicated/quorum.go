package replicated

import (
	"fmt"
	"slices"
	"strings"

	"bumpless/ha/plan"
)

// Admit returns a refusal if the leader must not propose command c. A host must not be taken out of service if the
// remaining hosts are no quorum, because no lease could be renewed and every guest would be killed. unreachable lists
// the hosts that the leader has not seen for longer than a lease. They count as out of service.
//
// Apply cannot make this check, because only the leader knows which hosts are unreachable.
func Admit(s State, unreachable []string, c Command) *Refusal {
	o := c.SetMaintenance
	if o == nil || !o.On {
		return nil
	}
	if refusal := c.mayForce(c.By); refusal != nil {
		return refusal
	}
	if h, known := s.Hosts[o.Host]; c.Force || !known || h.Service != plan.InService {
		return nil
	}
	q := s.quorumWithout(o.Host, unreachable)
	if q.enough() {
		return nil
	}
	return refuse(NoQuorum, "%s, %s: the guests would be killed; %s",
		q.circumstance(o.Host), q.left("would be"), q.advice())
}

// Without describes the effect of switching off a host that is out of service. enough reports whether the other hosts
// still form a quorum. caution is a warning for the operator, or "" if the site can tolerate one more failure.
func (s State) Without(host string) (caution string, enough bool) {
	q := s.quorumWithout(host, nil)
	switch {
	case !q.enough():
		return fmt.Sprintf("%s, %s: switching it off would kill the guests; %s",
			q.circumstance(host), q.left("would be"), q.advice()), false
	case q.inService == q.needed:
		return "no other host may fail until it is back", true
	}
	return "", true
}

// quorum counts the voters that remain when one host is taken out of service.
type quorum struct {
	hosts, inService, needed int
	out, unreachable         []string // the other hosts that are out of service or unreachable
}

func (s State) quorumWithout(host string, unreachable []string) quorum {
	var q quorum
	for _, name := range sortedKeys(s.Hosts) {
		if !s.Hosts[name].HasVote() {
			continue
		}
		q.hosts++
		switch {
		case name == host:
		case s.Hosts[name].Service != plan.InService:
			q.out = append(q.out, name)
		case slices.Contains(unreachable, name):
			q.unreachable = append(q.unreachable, name)
		default:
			q.inService++
		}
	}
	q.needed = q.hosts/2 + 1
	return q
}

func (q quorum) enough() bool { return q.inService >= q.needed }

// circumstance describes which hosts would be unavailable, for the start of an error message.
func (q quorum) circumstance(host string) string {
	var parts []string
	if len(q.out) > 0 {
		parts = append(parts, strings.Join(q.out, " and ")+" out of service too")
	}
	if len(q.unreachable) > 0 {
		parts = append(parts, strings.Join(q.unreachable, " and ")+" not answering")
	}
	if len(parts) == 0 {
		return "without " + host
	}
	return "with " + strings.Join(parts, ", and ")
}

func (q quorum) left(verb string) string {
	return fmt.Sprintf("%d of %s %s left in service and %s needed",
		q.inService, counted(q.hosts, "host"), verb, are(q.needed))
}

// advice returns what the operator can do to make another host available.
func (q quorum) advice() string {
	if len(q.out) > 0 {
		return fmt.Sprintf("run `bumpless host resume %s` first", q.out[0])
	}
	return fmt.Sprintf("bring another host back first; an %s may pass --force", roleMayForce)
}

func are(n int) string {
	if n == 1 {
		return "1 is"
	}
	return fmt.Sprintf("%d are", n)
}

func counted(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
