package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Redundancy reports whether the site is fully redundant. That is the case if it has enough hosts for a failover, every
// host, LAN and guest works, and the loss of any one server would cause no avoidable outage (see Status.IfLost). The
// zero value means that the site is not redundant.
type Redundancy struct {
	Redundant bool `json:"redundant"`
	// Reasons lists what is missing. It is empty if Redundant is true.
	Reasons []RedundancyReason `json:"reasons,omitempty"`
}

// RedundancyReason is one thing that keeps the site from being fully redundant.
type RedundancyReason struct {
	Code    RedundancyCode `json:"code"`
	Subject Subject        `json:"subject"`
	// Text describes the reason to operators. Programs must not parse it.
	Text string `json:"text"`
}

// RedundancyCode is the stable name of a kind of RedundancyReason.
type RedundancyCode string

// The reasons why a site is not fully redundant.
const (
	RedundancyNoLeader        RedundancyCode = "no-leader"           // the answering host knows no Raft leader
	RedundancyIncomplete      RedundancyCode = "incomplete"          // the site has too few hosts for a failover
	RedundancyOutOfService    RedundancyCode = "host-out-of-service" // a host is not in service
	RedundancyNoVote          RedundancyCode = "host-without-vote"   // a host has no Raft vote
	RedundancyHostUnreachable RedundancyCode = "host-unreachable"    // a host does not answer or renew its lease
	RedundancyHostFailing     RedundancyCode = "host-failing"        // a server's hardware is failing
	RedundancyLANDown         RedundancyCode = "lan-down"            // a host does not answer on one LAN
	RedundancyGuestMoving     RedundancyCode = "guest-moving"        // a guest is being moved
	RedundancyGuestDown       RedundancyCode = "guest-down"          // a guest should run, but does not
	RedundancyNoReplica       RedundancyCode = "no-replica"          // the replica of a running guest's disks is not in sync
	RedundancyNoFailover      RedundancyCode = "no-failover"         // a guest would stay down if its server were lost
	RedundancyNoPartner       RedundancyCode = "no-partner"          // the loss of one server would leave a bay unprotected
)

// Missing returns the texts of the reasons in one line. It returns "" only if the site is redundant.
func (r Redundancy) Missing() string {
	if !r.Redundant && len(r.Reasons) == 0 {
		return "the site's redundancy is unknown"
	}
	var texts []string
	for _, reason := range r.Reasons {
		texts = append(texts, reason.Text)
	}
	return strings.Join(texts, "; ")
}

// IgnoringPartners returns r without the reasons that only concern a partner's ability to trip.
func (r Redundancy) IgnoringPartners() Redundancy { return r.Ignoring(RedundancyNoPartner) }

// Ignoring returns r without the reasons that have the given code.
func (r Redundancy) Ignoring(code RedundancyCode) Redundancy {
	rest := slices.DeleteFunc(slices.Clone(r.Reasons), func(reason RedundancyReason) bool { return reason.Code == code })
	return Redundancy{Redundant: r.Redundant || len(r.Reasons) > 0 && len(rest) == 0, Reasons: rest}
}

func (r *Redundancy) add(code RedundancyCode, subject Subject, format string, args ...any) {
	r.Reasons = append(r.Reasons, RedundancyReason{Code: code, Subject: subject, Text: fmt.Sprintf(format, args...)})
}

// minContactLimit is the shortest time without contact after which a host or a LAN counts as missing.
const minContactLimit = 3 * time.Second

// AssessRedundancy returns the value for s.Redundancy, which it computes from the other fields of s.
// lease is the site's lease time: hosts with a long lease contact each other less often.
func AssessRedundancy(s Status, lease time.Duration) Redundancy {
	var r Redundancy
	if s.Leader == "" {
		r.add(RedundancyNoLeader, Subject{}, "no leader is known")
	}
	for _, h := range s.Hosts {
		if h.Service == plan.Removed || h.Sleep == plan.Asleep {
			continue
		}
		var paths *HostPaths // nil for the answering host
		if i := slices.IndexFunc(s.Paths, func(p HostPaths) bool { return p.Host == h.Name }); i >= 0 {
			paths = &s.Paths[i]
		}
		r.assessHost(h, paths, lease)
	}
	for _, g := range s.Guests {
		subject := Subject{Guest: g.Name}
		switch {
		case g.Move != "":
			r.add(RedundancyGuestMoving, subject, "guest %s is being moved", g.Name)
		case !g.WantRunning:
		case g.StartError != "" || !slices.Equal(g.MayRun, []string{g.Owner}):
			r.add(RedundancyGuestDown, subject, "guest %s does not run", g.Name)
		}
	}
	if len(r.Reasons) == 0 { // otherwise the effects of losing a server would only repeat the reasons above
		r.addReplicas(s.Guests)
	}
	if len(r.Reasons) == 0 {
		r.addGaps(s.IfLost)
	}
	if lack, _ := Incomplete(s.Hosts); lack != "" { // last, so that Ignoring it reveals all other reasons
		r.add(RedundancyIncomplete, Subject{}, "%s", lack)
	}
	r.Redundant = len(r.Reasons) == 0
	return r
}

// Incomplete describes what a site with these hosts lacks for a failover, and how to add the next host. Both results
// are "" if the site has enough hosts.
func Incomplete(hosts []HostStatus) (lack, remedy string) {
	const addServer = "run `bumpless host token` on a server, and `bumpless site join TOKEN` on the second server"
	var members, servers int
	for _, h := range hosts {
		if h.Service != plan.Removed {
			if members++; h.Role == replicated.Server {
				servers++
			}
		}
	}
	tooFew := "the site has " + Count(members, "host") + ", and needs 3 hosts for a failover"
	switch {
	case members == 0:
		return "the site's hosts are not known", ""
	case members < 3 && servers < 2:
		return tooFew, addServer
	case members < 3:
		return tooFew, "run `bumpless host token --witness` on a server, and `bumpless site join TOKEN --witness` on " +
			"the witness"
	case servers < 2:
		return "the site has " + Count(servers, "server") + ", and needs 2 servers for a failover", addServer
	}
	return "", ""
}

func (r *Redundancy) addReplicas(guests []Guest) {
	for _, g := range guests {
		if !g.WantRunning || !g.WantsReplica || g.Replica != nil && g.Replica.InSync {
			continue
		}
		detail := ""
		if g.Replica != nil {
			detail = cmp.Or(g.Replica.Progress.String(), g.Replica.Progress.Error)
		}
		if detail != "" {
			detail = " (" + detail + ")"
		}
		r.add(RedundancyNoReplica, Subject{Guest: g.Name}, "the replica of guest %s is not in sync%s", g.Name, detail)
	}
}

func (r *Redundancy) addGaps(losses []plan.Loss) {
	for _, loss := range losses {
		for _, f := range loss.Guests {
			code := RedundancyNoFailover
			if f.Gap == plan.GapPartner {
				code = RedundancyNoPartner
			}
			if f.Gap != "" && f.Gap != plan.GapByDesign {
				r.add(code, Subject{Guest: f.Guest}, "if host %s is lost, %s", loss.Host, f)
			}
		}
	}
}

// Loss returns the entry of s.IfLost for a server, or the zero Loss if there is none.
func (s Status) Loss(host string) plan.Loss {
	if i := slices.IndexFunc(s.IfLost, func(l plan.Loss) bool { return l.Host == host }); i >= 0 {
		return s.IfLost[i]
	}
	return plan.Loss{}
}

// Answers reports whether the host has recently answered on at least one LAN. lease is the site's lease time.
func (p HostPaths) Answers(lease time.Duration) bool {
	return slices.ContainsFunc(p.Paths, func(path PathStatus) bool { return recent(path.LastContactS, lease) })
}

// recent reports whether a contact that was ageS seconds ago shows that a host or a LAN is present.
func recent(ageS *float64, lease time.Duration) bool {
	return ageS != nil && *ageS <= max(minContactLimit, lease/2).Seconds()
}

func (r *Redundancy) assessHost(h HostStatus, to *HostPaths, lease time.Duration) {
	subject := Subject{Host: h.Name}
	switch {
	case h.Service != plan.InService:
		r.add(RedundancyOutOfService, subject, "host %s is out of service (%s)", h.Name, h.State())
	case !h.Votes:
		r.add(RedundancyNoVote, subject, "host %s has no vote", h.Name)
	case h.Role == replicated.Server && !recent(h.LastContactS, lease):
		r.add(RedundancyHostUnreachable, subject, "host %s is not known to be in contact with the leader", h.Name)
		return
	case h.Health == plan.Failing:
		r.add(RedundancyHostFailing, subject, "host %s is failing", h.Name)
	}
	if to == nil {
		return
	}
	// A witness has no lease, so only the state of the network paths to it shows that it is unreachable.
	if !to.Answers(lease) {
		r.add(RedundancyHostUnreachable, subject, "no answer from host %s", h.Name)
		return
	}
	for i, p := range to.Paths {
		// A path that has never worked does not count: the answering host may not be on that LAN.
		if p.LastContactS != nil && !recent(p.LastContactS, lease) {
			r.add(RedundancyLANDown, Subject{Host: h.Name, Component: LANName(i)}, "no answer from host %s at %s",
				h.Name, p.Address)
		}
	}
}

// ForcedRedundancy returns s.Redundancy for a drill with --force. It ignores the members of redundancy groups unless
// they are being moved or resynchronised, because the user has accepted that a partner is not able to trip.
func (s Status) ForcedRedundancy() Redundancy { return s.forced(func(Guest) bool { return false }) }

// ForcedUpdateRedundancy is like ForcedRedundancy, but also ignores every guest whose replica waiting would not
// restore. An update stops no guest, and it may be what repairs the replica.
func (s Status) ForcedUpdateRedundancy() Redundancy { return s.forced(Guest.replicaIsStuck) }

// replicaIsStuck reports whether the guest's replica will not allow a failover until an operator acts.
func (g Guest) replicaIsStuck() bool {
	r := g.Replica
	return r != nil && (r.Flaw != "" && r.InSync || r.Progress.Failing && !r.InSync)
}

// forced returns s.Redundancy without the reasons about partners, and about the replicas of the guests for which
// withoutReplica returns true.
func (s Status) forced(withoutReplica func(Guest) bool) Redundancy {
	ignored := func(reason RedundancyReason) bool {
		i := slices.IndexFunc(s.Guests, func(g Guest) bool { return g.Name == reason.Subject.Guest })
		if i < 0 {
			return false
		}
		switch g := s.Guests[i]; reason.Code {
		case RedundancyGuestMoving:
			return false
		case RedundancyNoReplica:
			return withoutReplica(g) || g.Group != "" && g.replicaIsStuck()
		case RedundancyNoFailover:
			return withoutReplica(g) || g.Group != ""
		default:
			return g.Group != ""
		}
	}
	r := s.Redundancy
	if len(r.Reasons) == 0 {
		return r
	}
	onlyReplicas := r.Reasons[0].Code == RedundancyNoReplica
	if r.Reasons = slices.DeleteFunc(slices.Clone(r.Reasons), ignored); len(r.Reasons) == 0 && onlyReplicas {
		r.addGaps(s.IfLost) // AssessRedundancy has left them out
		r.Reasons = slices.DeleteFunc(r.Reasons, ignored)
	}
	r.Redundant = len(r.Reasons) == 0
	return r
}
