package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

const (
	// standbyReportLifetime is the age from which the report of a standby no longer shows its state.
	standbyReportLifetime = 5 * time.Second
	// assumedMbitPerS is the speed of a LAN whose capacity is not configured.
	assumedMbitPerS = 1000
)

// standbys derives the state of the standbys, and the times of evacuations, from the cluster state and the reports.
type standbys struct {
	state   replicated.State
	facts   plan.Facts
	reports map[string]api.AgedReport
	lans    []config.Link // the LANs that a move can use
}

// standbys returns the present standbys. facts must be the result of Backend.facts for state.
func (b *Backend) standbys(state replicated.State, facts plan.Facts) standbys {
	v := standbys{state: state, facts: facts, reports: b.Alarms.Reports()}
	links, paths := b.Config.Current().Site.Links, b.Cluster.Paths()
	for i, lan := range []config.Link{links.LanA, links.LanB} {
		if slices.ContainsFunc(paths, func(p api.HostPaths) bool { return i < len(p.Paths) && p.Paths[i].Up }) {
			v.lans = append(v.lans, lan)
		}
	}
	return v
}

// of returns the standby of a guest, or nil if the guest needs none.
func (v standbys) of(guest string) *api.Standby {
	g := v.state.Guests[guest]
	s := &api.Standby{State: api.StandbyPreparing, Purpose: v.state.WantsStandby(g)}
	if s.Purpose == "" {
		return nil
	}
	b, exists := v.state.Standbys[guest]
	if !exists {
		if s.Reason = v.missing(g); s.Reason != "" {
			s.State = api.StandbyNone
		}
		return s
	}
	s.Host = b.To
	source, answers := v.reports[b.From]
	r, reported := source.Standbys[guest]
	reported = reported && r.ID == b.ID
	switch {
	case !answers || source.Age > standbyReportLifetime:
		s.State, s.Reason = api.StandbyUnknown, "host "+b.From+" sends no report"
	case b.Phase == replicated.Preparing || !reported:
	case source.Age+time.Duration(r.AgeMs)*time.Millisecond > standbyReportLifetime:
		s.State, s.Reason = api.StandbyUnknown, "the migration process on host "+b.From+" sends no report"
	case r.Warm:
		s.State, s.Report = api.StandbyWarm, &r
	case r.CopiedPercent >= 100:
		s.State, s.Report = api.StandbyLagging, &r
		s.Reason = "a move would exceed the budget: the guest changes too much memory, or slow moves have inflated " +
			"the estimates (see `bumpless guest reset-estimates`)"
	default:
		s.State, s.Report = api.StandbyCopying, &r
	}
	return s
}

// missing returns why g has no standby. It returns "" if the leader is about to begin a standby.
func (v standbys) missing(g replicated.Guest) string {
	if _, obstacle := v.destination(g); obstacle != "" || !g.LastStandby.Failed {
		return obstacle
	}
	return "the last attempt has failed, and the leader retries: " + g.LastStandby.Reason
}

// destination returns the server on which the leader would begin a standby of g now, or why it would begin none.
func (v standbys) destination(g replicated.Guest) (to, obstacle string) {
	if obstacle := v.state.NoStandby(g); obstacle != "" {
		return "", obstacle
	}
	if v.facts.Leader == "" {
		return "", "no leader answers"
	}
	if v.movesLeave(g.Owner) {
		return "", "other guests are being moved off host " + g.Owner
	}
	var ruledOut []string
	for _, planned := range v.facts.Guests {
		if planned.Name != g.Name {
			continue
		}
		for _, c := range plan.Choose(v.facts, planned).Candidates {
			if v.state.StandbyObstacle(g, c.Host) != "" {
				continue
			}
			if c.RuledOut == "" {
				return c.Host, ""
			}
			ruledOut = append(ruledOut, fmt.Sprintf("the guest cannot move to %s: %s", c.Host, c.RuledOut))
		}
	}
	return "", cmp.Or(strings.Join(ruledOut, "; "), "the guest cannot move to any server")
}

func (v standbys) movesLeave(host string) bool {
	for _, m := range v.state.Moves {
		if m.From == host {
			return true
		}
	}
	return false
}

// mbitPerS returns the rate that the moves off one host can use together.
func (v standbys) mbitPerS() int {
	sum := 0
	for _, lan := range v.lans {
		sum += cmp.Or(lan.CapacityMbitPerS, assumedMbitPerS) - lan.ReserveMbitPerS
	}
	return max(1, sum)
}

func (v standbys) bytesPerS() float64 { return float64(v.mbitPerS()) * 1e6 / 8 }

// evacuation returns the time that an evacuation of the host would take now, or nil if the host runs no guest.
func (v standbys) evacuation(host string) *api.Evacuation {
	progress, guests := map[string]plan.StandbyProgress{}, v.guestsOn(host)
	if len(guests) == 0 {
		return nil
	}
	unknown := func(reason string) *api.Evacuation {
		return &api.Evacuation{Basis: api.EvacuationUnknown, Reason: reason}
	}
	for _, name := range guests {
		if s := v.of(name); s != nil && (s.State == api.StandbyLagging || s.State == api.StandbyUnknown) {
			return unknown(fmt.Sprintf("the standby of guest %s is %s", name, s.State))
		} else if s != nil && s.Report != nil {
			progress[name] = plan.StandbyProgress{Warm: s.Report.Warm, CopiedPercent: s.Report.CopiedPercent,
				Move: time.Duration(s.Report.MoveMs * float64(time.Millisecond))}
		}
	}
	if v.facts.Leader == "" {
		return unknown("no leader answers")
	}
	if r, answers := v.reports[host]; !answers || r.Age > standbyReportLifetime {
		return unknown("host " + host + " sends no report")
	}
	e := plan.IfEvacuated(v.facts, host, progress, v.bytesPerS())
	switch {
	case e.Unknown != "":
		return unknown(e.Unknown)
	case len(e.Copied) == 0:
		return &api.Evacuation{Basis: api.EvacuationFromStandbys, TimeS: e.Time.Seconds(),
			Reason: "every guest has a warm standby"}
	}
	rate := fmt.Sprintf("%d Mbit/s", v.mbitPerS())
	if slices.ContainsFunc(v.lans, func(lan config.Link) bool { return lan.CapacityMbitPerS == 0 }) {
		rate = "an assumed " + rate
	}
	return &api.Evacuation{Basis: api.EvacuationEstimated, TimeS: e.Time.Seconds(),
		Reason: fmt.Sprintf("an estimate for copying %s at %s", api.Count(len(e.Copied), "guest"), rate)}
}
