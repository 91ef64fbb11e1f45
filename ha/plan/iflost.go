package plan

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Loss is the answer to the question whether the site can lose a host now.
type Loss struct {
	Host string `json:"host"`
	// Tolerated is true if the site would keep its quorum without the host, and the outcome for every guest is
	// acceptable (no Fate has a Gap).
	Tolerated bool `json:"tolerated"`
	// Gap and Reason explain why the site cannot tolerate losing the host. They are set if the site would lose its
	// quorum, or if the consequences are unknown.
	Gap    Gap    `json:"gap,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Guests has an entry for each guest that should run, sorted by name. It is empty if the consequences are unknown.
	Guests []Fate `json:"guests"`
}

// Fate is what would happen to one guest if a given host failed.
type Fate struct {
	Guest   string  `json:"guest"`
	Verdict Verdict `json:"verdict"`
	// Host is the host on which the guest keeps running or restarts.
	Host string `json:"host,omitempty"`
	// WithinS is the longest time from the host's failure until the guest is restarted, in seconds. The guest's boot
	// time is not included.
	WithinS int `json:"within_s,omitempty"`
	// Partner names the redundant protection that can still trip the breaker while this guest is down.
	Partner string `json:"partner,omitempty"`
	// PartnerUnsupervised is true if Partner is only known to run.
	PartnerUnsupervised bool `json:"partner_unsupervised,omitempty"`
	// Gap classifies why the outcome for this guest is not acceptable. It is "" if the outcome is acceptable.
	Gap Gap `json:"gap,omitempty"`
	// Reason explains why the guest does not restart, or why its restart is not enough.
	Reason string `json:"reason,omitempty"`
}

// Verdict classifies what would happen to a guest if a host failed.
type Verdict string

// The verdicts.
const (
	KeepsRunning Verdict = "keeps-running" // the loss does not interrupt the guest
	Restarts     Verdict = "restarts"      // another host starts the guest without an operator
	Covered      Verdict = "covered"       // the guest stays down, but its redundant partner still protects the bay
	StaysDown    Verdict = "stays-down"    // the guest stays down until the host returns or an operator acts
	AlreadyDown  Verdict = "already-down"  // the guest does not run now, or its host is unreachable
)

// Gap classifies the reason why the site cannot tolerate the failure of a host.
type Gap string

// The gaps.
const (
	GapUnknown  Gap = "unknown"  // there is no leader, so the reachable hosts are unknown
	GapQuorum   Gap = "quorum"   // the remaining hosts would not form a quorum
	GapPartner  Gap = "partner"  // no other protection of the guest's bay would be able to trip
	GapReplica  Gap = "replica"  // the replica of the guest's disks is not in sync
	GapCapacity Gap = "capacity" // no other server can take the guest now
	GapLacking  Gap = "lacking"  // the servers that could take the guest report that they lack something for it
	GapProof    Gap = "proof"    // nothing could confirm that the guest has stopped on the lost host
	GapByDesign Gap = "design"   // the configuration does not provide for a failover of the guest
)

// IfLost returns what would happen to each guest if the host lost its power now and did not return. Hosts that are
// unreachable now are assumed to stay so, and no operator acts.
func IfLost(f Facts, host string) Loss {
	loss := Loss{Host: host, Guests: []Fate{}}
	if f.Leader == "" {
		loss.Gap, loss.Reason = GapUnknown, "no leader is known"
		return loss
	}
	now, after := newSite(&f), f.without(host)
	loss.Gap, loss.Reason = after.quorum()
	for i := range f.Guests {
		g := &f.Guests[i]
		if !g.WantRunning {
			continue
		}
		fate := Fate{Guest: g.Name, Verdict: KeepsRunning, Host: g.Owner}
		switch owner := now.places[g.Owner]; {
		case owner == nil || !owner.Contact:
			fate = Fate{Guest: g.Name, Verdict: AlreadyDown}
		case loss.Gap != "" && (g.Owner == host || g.NeedsLease):
			fate = Fate{Guest: g.Name, Verdict: StaysDown, Gap: loss.Gap, Reason: "the site has no quorum"}
		case g.Owner == host:
			fate = after.failOver(i, now.places[host].Host)
		}
		loss.Guests = append(loss.Guests, fate)
	}
	loss.Tolerated = loss.Gap == ""
	for i := range loss.Guests {
		now.cover(&loss.Guests[i], loss)
		loss.Tolerated = loss.Tolerated && loss.Guests[i].Gap == ""
	}
	return loss
}

// clone returns a copy of f whose hosts and guests may be modified.
func (f Facts) clone() *Facts {
	f.Hosts, f.Guests = slices.Clone(f.Hosts), slices.Clone(f.Guests)
	return &f
}

// without returns a copy of f in which the host is unreachable, and its guests have no instance elsewhere.
func (f Facts) without(host string) *Facts {
	after := f.clone()
	for i := range after.Hosts {
		if h := &after.Hosts[i]; h.Name == host {
			h.Contact = false
		}
	}
	for i := range after.Guests {
		if g := &after.Guests[i]; g.Owner == host {
			g.On = []string{host}
		}
	}
	return after
}

// quorum returns a Gap and an explanation if the reachable hosts do not form a quorum.
func (f *Facts) quorum() (Gap, string) {
	voters, left := 0, 0
	for _, h := range f.Hosts {
		voters, left = voters+btoi(h.Votes), left+btoi(h.Votes && h.Contact)
	}
	switch {
	case left > voters/2:
		return "", ""
	case len(f.Hosts) == 1:
		return GapByDesign, "it is the only host"
	}
	return GapQuorum, fmt.Sprintf("%d of %d voting hosts would be left, which is no quorum", left, voters)
}

// failOver predicts what happens to f.Guests[i] after its host has failed. If the guest restarts on another host,
// failOver records that in f, so that fewer resources remain for the following guests. This mirrors the leader, which
// also places guests one at a time, sorted by name.
func (f *Facts) failOver(i int, lost *Host) Fate {
	s, g := newSite(f), f.Guests[i]
	down := func(gap Gap, reason string) Fate {
		return Fate{Guest: g.Name, Verdict: StaysDown, Gap: gap, Reason: reason}
	}
	g.Owner, g.On = "", nil
	confirm := "`bumpless host confirm-off " + lost.Name + "`"
	if g.Unproved && g.Failover != Auto {
		g.ReplicaHost = g.StaleReplicaHost
		confirm += " and `bumpless restore " + g.Name + " replica`"
	}
	switch {
	case !slices.ContainsFunc(f.Hosts, func(h Host) bool {
		return h.Name != lost.Name && !(pair{s, &g, s.places[h.Name]}).fit().Blocked(ByDesign)
	}):
		return down(GapByDesign, "no other server has its hypervisor, devices and networks")
	case g.ReplicaFlaw != "":
		return down(GapReplica, g.ReplicaFlaw)
	case g.DiskHost != "" && g.ReplicaHost == "" && g.Replicated:
		return down(GapReplica, "the replica of its disks is not in sync")
	case g.DiskHost != "" && g.ReplicaHost == "":
		return down(GapByDesign, "its disks are only on host "+g.DiskHost+" and are not replicated")
	}
	to := cmp.Or(s.bestOf(&g, func(p pair) bool { return p.eligible() && !p.fit().Blocked(Lacking) }), s.best(&g))
	switch {
	case to == nil:
		var reasons []string
		for _, c := range s.choose(&g).Candidates {
			if c.Host != lost.Name && s.places[c.Host].Server {
				reasons = append(reasons, c.Host+": "+c.RuledOut)
			}
		}
		return down(GapCapacity, "no other server can take it ("+strings.Join(reasons, "; ")+")")
	case g.Failover == Pinned && g.FailoverFixed:
		return down(GapByDesign, "it is pinned, so it starts elsewhere only after "+confirm)
	case (pair{s, &g, to}).fit().Blocked(Lacking):
		return down(GapLacking, fmt.Sprintf("host %s cannot run it: %s", to.Name, g.Lacks[to.Name].Missing))
	case g.Failover == Pinned:
		return down(GapProof, "it is pinned, so it starts elsewhere only after "+confirm)
	case g.Unproved:
		return down(GapByDesign, "its host may write without its replica, so it starts elsewhere only after "+confirm)
	case g.Failover == Fenced && !lost.HasFence:
		return down(GapByDesign, "its host has no fence device, so it starts elsewhere only after "+confirm)
	case g.Failover == Fenced && !lost.FenceUsable:
		return down(GapProof, "its host's fence device is unusable, so it starts elsewhere only after "+confirm)
	}
	g.Owner, g.On = to.Name, []string{to.Name}
	f.Guests[i] = g
	return Fate{Guest: g.Name, Verdict: Restarts, Host: to.Name, WithinS: f.failoverS(lost.Name)}
}

// minStep is the minimum time that the failover estimate assumes for each of two steps: electing a leader, and
// committing and executing a guest's start.
const minStep = 3 * time.Second

// failoverS returns the longest time from the loss of a host until its guests are started elsewhere, in seconds.
func (f *Facts) failoverS(host string) int {
	// one step to start the guest, plus an election if the leader is lost
	steps := time.Duration(1 + btoi(host == f.Leader))
	return int(math.Ceil((f.FailoverDelay + steps*max(f.Lease, minStep)).Seconds()))
}

// cover completes the prediction for a protection guest that a host's failure would interrupt. Even if the guest
// restarts, the guest's bay needs a second, redundant protection that keeps running and can trip the breaker.
func (s *site) cover(fate *Fate, loss Loss) {
	if fate.Verdict != Restarts && fate.Verdict != StaysDown {
		return
	}
	g := s.guests[fate.Guest]
	var problems []string
	for _, o := range (pair{s, g, nil}).partners() {
		runs := slices.ContainsFunc(loss.Guests, func(f Fate) bool {
			return f.Guest == o.Name && f.Verdict == KeepsRunning
		})
		switch {
		case o.Unable != "":
			problems = append(problems, fmt.Sprintf("its partner %s is not able to trip (%s)", o.Name, o.Unable))
		case !runs:
			problems = append(problems, fmt.Sprintf("its partner %s would be down too", o.Name))
		case fate.Partner == "" || fate.PartnerUnsupervised && !o.Unsupervised:
			fate.Partner, fate.PartnerUnsupervised = o.Name, o.Unsupervised
		}
	}
	switch {
	case fate.Partner != "":
	case g.Outside && g.OutsideUnable == "":
		fate.Partner = "outside the site"
	case g.Outside:
		problems = append(problems, "its partner outside the site is not able to trip ("+g.OutsideUnable+")")
	}
	switch {
	case fate.Partner != "" && fate.Verdict == StaysDown:
		fate.Verdict, fate.Gap = Covered, ""
	case fate.Partner == "" && len(problems) > 0:
		if fate.Reason != "" {
			problems = slices.Insert(problems, 0, fate.Reason)
		}
		fate.Gap, fate.Reason = GapPartner, strings.Join(problems, ", and ")
	}
}

// String describes to an operator what would happen to the guest if the host failed.
func (f Fate) String() string {
	switch f.Verdict {
	case KeepsRunning:
		return f.Guest + " keeps running"
	case AlreadyDown:
		return f.Guest + " is down already"
	case Covered:
		if f.PartnerUnsupervised {
			return fmt.Sprintf("%s stops, but its partner %s runs (unsupervised)", f.Guest, f.Partner)
		}
		return fmt.Sprintf("%s stops, but its partner %s is able to trip", f.Guest, f.Partner)
	case StaysDown:
		return f.Guest + " stays down, because " + f.Reason
	}
	text := fmt.Sprintf("%s restarts on %s within %d s", f.Guest, f.Host, f.WithinS)
	if f.Gap != "" {
		text += ", but " + f.Reason
	}
	return text
}

// Of returns what the host's failure would do to the named guest. It returns the zero Fate if the guest should not run
// or the outcome is unknown.
func (l Loss) Of(guest string) Fate {
	if i := slices.IndexFunc(l.Guests, func(f Fate) bool { return f.Guest == guest }); i >= 0 {
		return l.Guests[i]
	}
	return Fate{}
}

// Consequences describes in one line what the failure of the host would change.
func (l Loss) Consequences() string {
	var texts []string
	if l.Reason != "" {
		texts = append(texts, l.Reason)
	}
	for _, f := range l.Guests {
		if f.Verdict != KeepsRunning && f.Verdict != AlreadyDown {
			texts = append(texts, f.String())
		}
	}
	if len(texts) == 0 {
		return "no guest is interrupted"
	}
	return strings.Join(texts, "; ")
}
