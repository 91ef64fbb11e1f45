package api

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Redundancy reports whether the site can afford to lose a host now. The zero value means that it cannot.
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
	RedundancyOutOfService    RedundancyCode = "host-out-of-service" // a host is not in service
	RedundancyNoVote          RedundancyCode = "host-without-vote"   // a host has no Raft vote
	RedundancyHostUnreachable RedundancyCode = "host-unreachable"    // a host does not answer or renew its lease
	RedundancyLANDown         RedundancyCode = "lan-down"            // a host does not answer on one LAN
	RedundancyGuestMoving     RedundancyCode = "guest-moving"        // a guest is being moved
	RedundancyGuestPaused     RedundancyCode = "guest-paused"        // a guest is paused
	RedundancyGuestUnplaced   RedundancyCode = "guest-unplaced"      // a guest does not run on exactly one host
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
		if h.Service == "removed" || h.Service == "asleep" {
			continue
		}
		var paths *HostPaths // nil for the answering host
		if i := slices.IndexFunc(s.Paths, func(p HostPaths) bool { return p.Host == h.Name }); i >= 0 {
			paths = &s.Paths[i]
		}
		r.assessHost(h, paths, max(minContactLimit, lease/2).Seconds())
	}
	for _, g := range s.Guests {
		subject := Subject{Guest: g.Name}
		switch {
		case g.Move != "":
			r.add(RedundancyGuestMoving, subject, "guest %s is being moved", g.Name)
		case g.Paused:
			r.add(RedundancyGuestPaused, subject, "guest %s is paused", g.Name)
		case !g.WantRunning:
		case g.Owner == "":
			r.add(RedundancyGuestUnplaced, subject, "guest %s runs nowhere", g.Name)
		case !slices.Equal(g.MayRun, []string{g.Owner}):
			r.add(RedundancyGuestUnplaced, subject, "guest %s does not run on exactly one known host", g.Name)
		}
	}
	r.Redundant = len(r.Reasons) == 0
	return r
}

func (r *Redundancy) assessHost(h HostStatus, to *HostPaths, limitS float64) {
	subject := Subject{Host: h.Name}
	fresh := func(ageS *float64) bool { return ageS != nil && *ageS <= limitS }
	switch {
	case h.Service != "in-service":
		r.add(RedundancyOutOfService, subject, "host %s is out of service (%s)", h.Name, h.Service)
	case !h.Votes:
		r.add(RedundancyNoVote, subject, "host %s has no vote", h.Name)
	case h.Role == "server" && !fresh(h.LastContactS):
		r.add(RedundancyHostUnreachable, subject, "host %s is not known to renew its lease", h.Name)
		return
	}
	if to == nil {
		return
	}
	// A witness has no lease, so only its paths show that it is missing.
	if !slices.ContainsFunc(to.Paths, func(p PathStatus) bool { return fresh(p.LastContactS) }) {
		r.add(RedundancyHostUnreachable, subject, "no answer from host %s", h.Name)
		return
	}
	for i, p := range to.Paths {
		// A path that has never worked does not count: the answering host may not be on that LAN.
		if p.LastContactS != nil && !fresh(p.LastContactS) {
			r.add(RedundancyLANDown, Subject{Host: h.Name, Component: LANName(i)}, "no answer from host %s at %s",
				h.Name, p.Address)
		}
	}
}
