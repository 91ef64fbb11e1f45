package annunciator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Inputs are the values from which List computes the site's alarms.
type Inputs struct {
	NowMs int64 // wall clock in ms since 1970; used only to decide whether a shelved alarm is due to reappear
	// Self is the host that computes the list.
	Self string
	// Reports holds the newest report of each host of the site, by host.
	Reports map[string]api.AgedReport
	// Voters lists the hosts that vote in the Raft cluster. These hosts are expected to answer pings.
	Voters map[string]bool
	State  replicated.State
	// PathTimeout is how long a network path must be down before it is an alarm.
	PathTimeout time.Duration
	// Groups and Able are what this host knows now about each redundancy group, and about which guests are able to trip.
	// They are newer than the alarms in Reports, which other hosts have derived from earlier observations.
	Groups []api.GroupStatus
	Able   map[string]bool
	// JustElected is true for ElectionGrace after the alarm site.no-leader has ended.
	JustElected bool
}

// ElectionGrace is how long the consequences of a missing leader stay hidden after an election. In that time, each host
// gets its lease and sends a new report.
const ElectionGrace = 3 * time.Second

// refutes reports whether this host's newest observations contradict an alarm about a protection.
func (in Inputs) refutes(a api.Alarm) bool {
	name := cmp.Or(a.Subject.Group, in.State.Guests[a.Subject.Guest].Group)
	var group api.GroupStatus
	if i := slices.IndexFunc(in.Groups, func(g api.GroupStatus) bool { return g.Name == name }); i >= 0 {
		group = in.Groups[i]
	}
	switch a.ID {
	case api.AlarmGroupUnprotected:
		return group.Able > 0
	case api.AlarmGroupOneLeft:
		return group.Able > 1
	case api.AlarmGuestSilent, api.AlarmGuestDown, api.AlarmGuestUnknown, api.AlarmGuestHeartbeat:
		return in.Able[a.Subject.Guest]
	case api.AlarmStreamLate, api.AlarmStreamNotValid: // the stream may belong to the guest's external partner
		return group.State == api.GroupProtected
	}
	return false
}

// Suspect returns how long a host may fail to answer before the network path to it counts as down and its report as
// outdated. The result is shorter than pathTimeout, so that all effects of a fault are known when its first alarm is
// raised.
func Suspect(pathTimeout time.Duration) time.Duration { return pathTimeout * 6 / 10 }

// current reports whether the host has a report that is not outdated.
func (in Inputs) current(host string) bool {
	r, ok := in.Reports[host]
	return ok && r.Age <= Suspect(in.PathTimeout)
}

// hasLeader reports whether a host with a current report knows a Raft leader.
func (in Inputs) hasLeader() bool {
	for host, r := range in.Reports {
		if r.Leader != "" && in.current(host) {
			return true
		}
	}
	return false
}

// Entry is an alarm of the site. It also identifies this occurrence of the alarm, which replicated.HandleAlarms
// needs in order to acknowledge or shelve it.
type Entry struct {
	api.Alarm
	Occurrence replicated.Occurrence
}

// past reports whether the alarm's fault condition has ended. Such an alarm is listed only because it is latched, which
// means that it outlasts its condition.
func (e *Entry) past() bool { return len(e.Occurrence.StartsMs) == 0 }

// List returns all alarms of the site, most urgent first. It includes the alarms that are hidden as consequences of
// other alarms, and those that a user has temporarily suppressed (shelved).
func List(in Inputs) []Entry {
	list := merge(in)
	for i, e := range list {
		if e.ID == api.AlarmGuestNotOnBus && partnerCanTrip(in.State, list, e.Subject.Guest) {
			list[i].Priority = api.PriorityHigh
		}
		list[i].Clearing = e.Clearing || in.refutes(e.Alarm)
	}
	slices.SortFunc(list, func(a, b Entry) int { return compare(a.Alarm, b.Alarm) })
	hide(in.State, list)
	for i, e := range list {
		if in.JustElected && e.HiddenBy == "" && slices.Contains(e.ID.Type().HiddenBy, api.AlarmNoLeader) {
			list[i].HiddenBy = string(api.AlarmNoLeader)
		}
		list[i].setHandling(in.State.Alarm(list[i].Key()), in.NowMs)
	}
	slices.SortFunc(list, func(a, b Entry) int { return compare(a.Alarm, b.Alarm) })
	return list
}

// partnerCanTrip reports whether the guest has a redundant partner that still protects the substation, which is assumed
// unless list has an alarm that their group is unprotected.
func partnerCanTrip(s replicated.State, list []Entry, guest string) bool {
	group := s.Guests[guest].Group
	for _, g := range s.Guests {
		if group != "" && g.Group == group && g.Name != guest {
			return !slices.ContainsFunc(list, func(e Entry) bool {
				return e.ID == api.AlarmGroupUnprotected && e.Subject.Group == group
			})
		}
	}
	return false
}

// merge combines the alarms from the hosts' reports and from the cluster state into one entry for each id and subject.
func merge(in Inputs) []Entry {
	var current, unknown []api.Alarm
	for _, host := range slices.Sorted(maps.Keys(in.Reports)) {
		r := in.Reports[host]
		alarms := slices.Clone(r.Alarms)
		if r.Omitted > 0 {
			a := api.NewAlarm(api.AlarmFlood, api.Subject{Host: host},
				fmt.Sprintf("host %s does not list %s", host, api.Count(r.Omitted, "less pressing alarm")))
			a.SinceMs = r.OmittedSinceMs
			alarms = append(alarms, a)
		}
		for _, a := range alarms {
			if a.ID.Type().FromState && in.Reports[in.Self].Leader != "" {
				own := in.Reports[in.Self].Alarms
				i := slices.IndexFunc(own, func(o api.Alarm) bool { return o.Key() == a.Key() })
				if i >= 0 {
					a.Text = own[i].Text // keep the other host's start time, to which an acknowledgement may refer
				} else if in.Reports[in.Self].Omitted == 0 {
					continue
				}
			}
			switch {
			// only the reporting host lacks a leader, and the raft.waiting alarm covers that
			case a.ID == api.AlarmNoLeader && in.hasLeader():
			case in.current(host):
				current = append(current, a)
			case in.State.Hosts[host].Service == plan.Removed:
			case a.Latched || hostOf(in.State, a.Subject) == host: // no other host can report it
				unknown = append(unknown, a)
			}
		}
	}
	current = append(current, networkAlarms(in)...)

	type text struct {
		of replicated.AlarmKey
		is string
	}
	merged, included := map[replicated.AlarmKey]Entry{}, map[text]bool{}
	for i, a := range slices.Concat(current, unknown) {
		e, known := merged[a.Key()]
		switch outdated := i >= len(current); {
		case !known:
			e.Alarm = api.Alarm{ID: a.ID, Subject: a.Subject, Priority: a.Priority, SinceMs: a.SinceMs, Text: a.Text}
			e.Unknown, e.Clearing = outdated, a.Clearing
		case outdated:
			continue
		case a.ID.Type().SiteWide && !included[text{a.Key(), a.Text}]: // each host may know a part of the cause
			e.Text += "; " + a.Text
		}
		included[text{a.Key(), a.Text}] = true
		e.Priority, e.SinceMs = higher(e.Priority, a.Priority), min(e.SinceMs, a.SinceMs)
		e.Latched, e.Clearing = a.ID.Type().Latched, e.Clearing && a.Clearing
		if starts := e.Occurrence.StartsMs; len(starts) < replicated.MaxHosts {
			e.Occurrence.StartsMs = append(starts, a.SinceMs)
		}
		merged[a.Key()] = e
	}
	for _, r := range in.State.Alarms {
		if r.Latch.Index == 0 {
			continue
		}
		e, known := merged[r.Key]
		if !known {
			subject := api.Subject{Host: r.Key.Host, Group: r.Key.Group, Guest: r.Key.Guest, Component: r.Key.Component}
			e.Alarm = api.NewAlarm(api.AlarmID(r.Key.ID), subject, r.Latch.Text)
		}
		e.Latched, e.Unknown, e.SinceMs, e.Count = true, false, r.Latch.SinceMs, r.Latch.Count
		e.Occurrence.LatchIndex = r.Latch.Index
		merged[r.Key] = e
	}
	return slices.Collect(maps.Values(merged))
}

// hostOf returns the host that the subject names, or else the host of its guest, or "".
func hostOf(s replicated.State, subject api.Subject) string {
	return cmp.Or(subject.Host, s.Guests[subject.Guest].Owner)
}

// clockTolerance is how far, in milliseconds, the clock of the host that shelved (temporarily suppressed) an alarm may
// be ahead of this host's. A shelving that begins further in the future is ignored, so that a wrong clock cannot
// suppress an alarm for longer.
const clockTolerance = 10 * 60_000

// setHandling sets e.Acknowledged and e.Shelved, if r states that a user has handled this occurrence.
func (e *Entry) setHandling(r replicated.StoredAlarm, nowMs int64) {
	e.Occurrence.Priority = string(e.Priority)
	if m := r.Acknowledged; e.isOccurrence(m.Occurrence) {
		e.Acknowledged = &api.Handling{By: m.By, AtMs: m.AtMs, Reason: m.Reason}
	}
	m := r.Shelved
	if e.isOccurrence(m.Occurrence) && !e.ID.Type().Essential && nowMs >= m.AtMs-clockTolerance && nowMs < m.UntilMs {
		e.Shelved = &api.Handling{By: m.By, AtMs: m.AtMs, UntilMs: m.UntilMs, Reason: m.Reason}
	}
}

// isOccurrence reports whether e is still the occurrence of the alarm that a user has acknowledged or shelved. That is
// the case while one host reports the condition without a break, and the alarm's priority has not risen.
func (e *Entry) isOccurrence(handled replicated.Occurrence) bool {
	if rank(e.Priority) < rank(api.Priority(handled.Priority)) {
		return false
	}
	if e.Occurrence.LatchIndex != 0 {
		return e.Occurrence.LatchIndex == handled.LatchIndex
	}
	return slices.ContainsFunc(e.Occurrence.StartsMs, func(ms int64) bool {
		return slices.Contains(handled.StartsMs, ms)
	})
}
