package annunciator

import (
	"slices"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// hide hides each alarm that is a consequence of another alarm in the list. The alarm for the root cause
// takes the highest priority among its consequences, so hiding never makes a fault seem less urgent.
func hide(s replicated.State, list []Entry) {
	causes := make([]int, len(list)) // index of the alarm that explains each one, or -1
	for i := range list {
		causes[i] = slices.IndexFunc(list, func(cause Entry) bool { return explains(s, &cause, &list[i]) })
	}
	for i := range list {
		root := i
		for n := 0; causes[root] >= 0 && n < len(list); n++ {
			root = causes[root]
		}
		if root == i || causes[root] >= 0 { // alarms that explain each other all stay visible
			continue
		}
		list[i].HiddenBy = list[root].Key().String()
		list[root].Hides++
		if !list[i].Unknown {
			list[root].Priority = higher(list[root].Priority, list[i].Priority)
		}
	}
}

// explains reports whether alarm e is a consequence of the alarm cause, and should therefore be hidden.
func explains(s replicated.State, cause, e *Entry) bool {
	kind := e.ID.Type()
	switch {
	case kind.Essential || cause.ID == e.ID:
		return false
	case cause.Unknown && !e.Unknown, cause.past() && !e.past():
		return false // a condition that may be over does not explain a present one
	case slices.Contains(kind.HiddenBy, cause.ID) && concerns(s, e.Subject, cause.Subject):
		return true
	case e.Unknown && !e.Latched && inMaintenance(s, cause):
		return hostOf(s, e.Subject) == cause.Subject.Host
	}
	return lacksServer(s, cause, e)
}

// concerns reports whether an alarm about subject (such as a host or a guest) is related to the subject of the alarm
// cause, so that cause may hide it. See api.AlarmType.HiddenBy.
func concerns(s replicated.State, subject, cause api.Subject) bool {
	if subject.Group != "" && subject.Guest == "" && subject.Host == "" {
		for _, g := range s.Guests {
			if g.Group == subject.Group && concerns(s, api.Subject{Guest: g.Name}, cause) {
				return true
			}
		}
	}
	switch {
	case cause.Guest != "":
		return cause.Guest == subject.Guest
	case cause.Group != "":
		return cause.Group == subject.Group || cause.Group == s.Guests[subject.Guest].Group
	case cause.Host != "" && subject.Guest != "" && hostOf(s, subject) == "":
		// The guest is waiting for a host to run on, so an alarm about any missing server explains the guest's alarm.
		return cause.Component == "" && s.Hosts[cause.Host].Role == replicated.Server
	case cause.Host != "":
		return cause.Host == hostOf(s, subject)
	}
	return true
}

// inMaintenance reports whether alarm e is about a host that was drained and then switched off.
func inMaintenance(s replicated.State, e *Entry) bool {
	return e.ID == api.AlarmHostUnreachable && s.Hosts[e.Subject.Host].Service == plan.Maintenance
}

// withoutServer lists the types of alarm that are raised as a consequence of a missing server, whichever host or guest
// they are about. An alarm earlier in the list hides the later ones.
var withoutServer = []api.AlarmID{
	api.AlarmGroupSharesHost, api.AlarmHostUnreachable, api.AlarmNoReplica, api.AlarmCannotLose,
}

// lacksServer reports whether the alarms cause and e both result from a server that is unreachable or out of service,
// and cause should hide e because it comes earlier in the list withoutServer.
func lacksServer(s replicated.State, cause, e *Entry) bool {
	first := slices.Index(withoutServer, cause.ID)
	if first < 0 || first >= slices.Index(withoutServer, e.ID) {
		return false
	}
	if cause.ID == api.AlarmHostUnreachable {
		return s.Hosts[cause.Subject.Host].Role == replicated.Server
	}
	if e.ID == api.AlarmHostUnreachable {
		return inMaintenance(s, e) && s.Hosts[e.Subject.Host].Role == replicated.Server
	}
	for _, h := range s.Hosts {
		if h.Role == replicated.Server && (h.Service == plan.Draining || h.Service == plan.Maintenance) {
			return true
		}
	}
	return false
}
