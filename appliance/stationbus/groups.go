//go:build linux

package stationbus

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/watchdog/deadline"
)

// member is one member of a redundancy group: a guest, or a protection relay outside the site.
type member struct {
	Ability
	guest    string
	external bool // the member is a protection relay outside the site, not a guest
	// protects is true if the member is in a redundancy group or has a partner. Other guests may not be protections.
	protects bool
}

// String returns the member's name for operators.
func (m member) String() string { return publisher(m.guest, m.external) }

// problem describes why the member is not able to trip.
func (m member) problem() string {
	name := m.guest
	if m.external {
		name = "the relay outside this site that backs up " + m.guest
	}
	switch {
	case m.Condition == api.ConditionSilent, m.Condition == api.ConditionImpaired:
		return fmt.Sprintf("%s is %s: %s", name, m.Condition, m.Reason)
	case !m.protects && m.Condition == api.ConditionUnknown:
		return name + " is not known to work: " + m.Reason
	case !m.protects:
		return name + " does not work: " + m.Reason
	case m.Condition == api.ConditionUnknown:
		return name + " is not known to be able to trip: " + m.Reason
	}
	return name + " cannot trip: " + m.Reason
}

// members returns the guests and external relays by redundancy group, sorted by name. Those without a group are under
// "".
func (e Evidence) members() map[string][]member {
	groups, external := map[string][]member{}, map[string]bool{}
	byName := func(a, b config.Guest) int { return strings.Compare(a.Name, b.Name) }
	for _, g := range slices.SortedFunc(slices.Values(e.Guests), byName) {
		group := g.RedundancyGroup
		partner, hasPartner := e.ExternalPartner(g.Name)
		groups[group] = append(groups[group],
			member{Ability: e.Ability(g.Name), guest: g.Name, protects: group != "" || hasPartner})
		// Two guests of a group may name the same relay.
		relay := fmt.Sprint(group, slices.DeleteFunc(slices.Clone(g.Streams),
			func(s config.Stream) bool { return !s.OfPartner }))
		if hasPartner && !external[relay] {
			groups[group], external[relay] = append(groups[group], member{partner, g.Name, true, true}), true
		}
	}
	return groups
}

// Groups returns the state of each redundancy group, sorted by name. The result is never nil.
func (e Evidence) Groups() []api.GroupStatus {
	list, groups := []api.GroupStatus{}, e.members()
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		if name != "" {
			list = append(list, e.group(name, groups[name]))
		}
	}
	return list
}

func (e Evidence) group(name string, members []member) api.GroupStatus {
	g := api.GroupStatus{Name: name, State: api.GroupUnprotected, Members: len(members)}
	var problems []string
	for _, m := range members {
		if !m.external {
			g.Guests = append(g.Guests, m.guest)
			if e.Unsupervised(m.guest) {
				g.Unsupervised = append(g.Unsupervised, m.guest)
			}
		}
		if m.Able() {
			g.Able++
			continue
		}
		problems = append(problems, m.problem())
		if m.Condition == api.ConditionUnknown {
			g.State = api.GroupUnknown
		}
	}
	g.Reason = strings.Join(problems, "; ")
	switch {
	case g.Able == g.Members:
		g.State = api.GroupProtected
	case g.Able > 0:
		g.State = api.GroupDegraded
	}
	return g
}

// A healthy guest may briefly be in an unknown state or down, so these conditions raise an alarm only after a delay.
const (
	unknownDelay = time.Second     // a report is late, or a server is busy
	downDelay    = 5 * time.Second // the guest is being started
)

// AlarmTracker turns a sequence of Evidence into the alarms about groups, guests and streams. The zero value is ready
// to use.
//
// The first boot of a new guest raises no alarm about its group. A guest or a group is new only if the tracker has seen
// it being added. So whatever exists when the daemon starts counts as having been protected.
type AlarmTracker struct {
	members map[string]history // by member.String; nil before the first Evidence
	// protected has an entry for each group. It is false while the group is new and no member has been able to trip.
	protected map[string]bool
}

// history is what an AlarmTracker remembers of one member.
type history struct {
	condition api.Condition
	since     time.Duration // when the condition began
	// firstBootEnd is when a new member must be able to trip. It is 0 once the member has been able, or has failed.
	firstBootEnd time.Duration
}

// next returns the history of m at time now.
func (h history) next(m member, g replicated.Guest, now time.Duration) history {
	condition := m.Condition
	if condition == api.ConditionStartFailed {
		// Treat a guest that failed to start as down. While its host retries, the guest alternates between "failed" and
		// "down", which would otherwise restart the alarm's delay.
		condition = api.ConditionDown
	}
	if h.condition != condition {
		h.condition, h.since = condition, now
	}
	booting := condition == api.ConditionStarting || h.passing(now)
	if !booting || now >= h.firstBootEnd || g.Instance > 0 && g.StartCause != plan.CauseFirstStart {
		h.firstBootEnd = 0
	}
	return h
}

// passing reports whether the condition is too young for an alarm.
func (h history) passing(now time.Duration) bool {
	return h.condition == api.ConditionUnknown && now-h.since < unknownDelay ||
		h.condition == api.ConditionDown && now-h.since < downDelay
}

// Alarms returns the alarms that follow from e at time now, which must never decrease.
func (t *AlarmTracker) Alarms(e Evidence, now time.Duration) (alarms []api.Alarm) {
	before, groups := *t, e.members()
	t.members, t.protected = map[string]history{}, map[string]bool{}
	watching := before.members != nil
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		g := e.group(name, groups[name])
		t.protected[name] = !watching || before.protected[name] || g.Able > 0
		undecided := 0 // the number of members that have only just become unknown, or that boot for the first time
		for _, m := range groups[name] {
			h, known := before.members[m.String()]
			if watching && !known {
				h.firstBootEnd = now + downDelay + e.definition(m.guest).BootTimeout()
			}
			guest := e.State.Guests[m.guest]
			h = h.next(m, guest, now)
			t.members[m.String()] = h
			if !h.passing(now) {
				alarms = append(alarms, m.alarms(g)...)
			}
			if h.condition == api.ConditionUnknown && h.passing(now) ||
				h.firstBootEnd > 0 && (g.Able > 0 || !t.protected[name]) {
				undecided++
			}
		}
		if name != "" && (undecided == 0 || g.Able+undecided < g.Members) {
			alarms = append(alarms, groupAlarms(g)...)
		}
	}
	return alarms
}

func groupAlarms(g api.GroupStatus) []api.Alarm {
	alarm := func(id api.AlarmID, text string) []api.Alarm {
		return []api.Alarm{api.NewAlarm(id, api.Subject{Group: g.Name}, fmt.Sprintf(text, g.Name, g.Reason))}
	}
	switch {
	case g.State == api.GroupUnprotected:
		return alarm(api.AlarmGroupUnprotected, "no protection of %s is able to trip: %s")
	case g.State == api.GroupUnknown:
		return alarm(api.AlarmGroupUnprotected, "no protection of %s is known to be able to trip: %s")
	case g.State == api.GroupDegraded && g.Able == 1:
		return alarm(api.AlarmGroupOneLeft, "only one protection of %s is able to trip: %s")
	}
	return nil
}

// alarms returns the alarms about one member of the group g, whose name may be "".
func (m member) alarms(g api.GroupStatus) (alarms []api.Alarm) {
	add := func(id api.AlarmID, component, text string) {
		if g.Name != "" {
			text += fmt.Sprintf("; %s has %d of %d protections able to trip", g.Name, g.Able, g.Members)
		}
		a := api.NewAlarm(id, api.Subject{Guest: m.guest, Component: component}, text)
		if g.Name != "" && g.Able > 0 && a.Priority == api.PriorityUrgent {
			a.Priority = api.PriorityHigh
		}
		alarms = append(alarms, a)
	}
	switch {
	case m.Condition == api.ConditionImpaired || m.Condition == api.ConditionSilent && m.external:
		for _, f := range m.Faults {
			m.Reason = f.String()
			switch {
			case f.Kind == deadline.Heartbeat:
				add(api.AlarmGuestHeartbeat, "", m.problem())
			case f.State == deadline.Late || f.State == deadline.Lost:
				add(api.AlarmStreamLate, f.Ref, m.problem())
			default:
				add(api.AlarmStreamNotValid, f.Ref, m.problem())
			}
		}
	case m.external:
	case m.Condition == api.ConditionSilent:
		add(api.AlarmGuestSilent, "", m.problem())
	case m.Condition == api.ConditionUnknown:
		add(api.AlarmGuestUnknown, "", m.problem())
	case m.Condition == api.ConditionDown, m.Condition == api.ConditionStartFailed, m.Condition == api.ConditionHalted:
		add(api.AlarmGuestDown, "", m.problem())
	}
	return alarms
}
