//go:build linux

package stationbus

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/watchdog/deadline"
)

// Evidence is everything that one host knows about the guests at one moment. The methods of Evidence depend only on its
// fields, so hosts that have received the same reports get the same results.
type Evidence struct {
	Self   string
	Guests []config.Guest
	// State may be outdated or empty on a host without a quorum.
	State replicated.State
	// Reports holds the current report of each server, including this host. It omits unreachable servers.
	Reports map[string]Report
	// Moved is the set of guests that are being moved, or were moved so recently that a server's report may still show
	// the move's blackout.
	Moved map[string]bool
}

// Report is a server's report, with the time since it was received.
type Report struct {
	api.GuestsReport
	Age time.Duration
}

// Ability states whether a guest is able to trip, which means that its protection function could open a breaker now.
type Ability struct {
	Condition api.Condition
	// Reason explains why the guest is not able to trip. It is empty for ConditionAble, and does not contain the
	// guest's name.
	Reason string
	// Faults lists the streams and the heartbeat that make the guest silent or impaired.
	Faults []api.StreamFault
	// Doubt is set if this host sees a fault that has not yet lasted long enough to change Condition, or if it cannot
	// verify the guest's streams.
	Doubt string
}

// Able reports whether the guest counts as a working protection.
func (a Ability) Able() bool { return a.Condition == api.ConditionAble }

// Obstacle returns the reason why the guest cannot be relied on as the only protection of its bay now, or "" if it can.
// Unlike Able, Obstacle also counts a fault that is only suspected, because a request to interrupt the other protection
// can wait until the suspicion is resolved.
func (a Ability) Obstacle() string { return cmp.Or(a.Reason, a.Doubt) }

const (
	// holdOff is how long a fault of a stream must last before it changes the guest's condition.
	holdOff = 250 * time.Millisecond
	// unknownHoldOff is how long a server may be too busy to listen to the station bus before its knowledge of the streams
	// counts as unknown.
	unknownHoldOff = time.Second
	// maxQuiet is how long a server still counts as connected to the station bus after it last received a frame from
	// the bus.
	maxQuiet = 5 * time.Second
)

// Ability reports whether a guest is able to trip, and why not. The status, the alarms and every check of a partner
// use it.
//
// A guest is able if its instance runs, and its streams and its heartbeat are on time and valid. A guest without
// streams only has to run. A move does not change the result while its blackout is within the guest's budget.
func (e Evidence) Ability(guest string) Ability {
	def := e.definition(guest)
	g, known := e.State.Guests[guest]
	host, instance := e.instance(guest, g.Instance)
	current := known && instance.Epoch <= g.Instance // otherwise this host's cluster state is outdated
	switch {
	case current && !g.WantRunning:
		return Ability{Condition: api.ConditionStopped, Reason: "a user has stopped it"}
	case current && g.Restarts():
		return Ability{Condition: api.ConditionStopped, Reason: "it is shutting down for a restart"}
	}
	_, ownerReports := e.Reports[g.Owner]
	moving := e.Moved[guest] && e.State.Moves[guest].Phase != replicated.InDoubt
	// unproved is set if no host reports a running instance, so that only the guest's streams can show that it runs.
	unproved := ""
	switch {
	case instance.Status == agent.Running:
	case instance.Status == agent.Panicked:
		return Ability{Condition: api.ConditionPanicked, Reason: "its kernel has panicked on " + host}
	case moving && ownerReports:
	case instance.Status == agent.Paused:
		return Ability{Condition: api.ConditionHalted,
			Reason: "its vCPUs are halted on " + host + "; `bumpless guest restart " + guest + "` starts it again"}
	case instance.Status == agent.Unclear:
		unproved = "its hypervisor on " + host + " does not answer"
	case instance.StartError != "":
		return Ability{
			Condition: api.ConditionStartFailed,
			Reason:    "it does not start on " + host + ": " + instance.StartError,
		}
	case !known:
		unproved = "no server reports an instance of it"
	case g.Owner == "":
		return Ability{Condition: api.ConditionDown, Reason: "it waits for a server to start on"}
	case ownerReports:
		return Ability{Condition: api.ConditionDown, Reason: "it has no instance on " + g.Owner + " yet"}
	default:
		unproved = "its server " + g.Owner + " does not answer"
	}
	return e.running(def, host, instance, unproved)
}

// Unsupervised reports whether the guest has neither streams nor a heartbeat, so that its hang would go unnoticed.
func (e Evidence) Unsupervised(guest string) bool {
	def := e.definition(guest)
	return !def.Publishes() && def.HeartbeatMs == 0
}

// running returns the Ability of a guest whose instance runs on host, or is not known to have stopped.
func (e Evidence) running(def config.Guest, host string, instance api.GuestReport, unproved string) Ability {
	var blackout time.Duration
	if e.Moved[def.Name] {
		blackout = config.Ms(def.BudgetMs)
	}
	sender := host
	if len(def.Devices) > 0 {
		sender = "" // the guest may publish through a network card of its own, bypassing its host's bridge
	}
	if cutOff := e.Reports[sender].CutOff; cutOff != "" && def.OnStationBus() {
		return Ability{Condition: api.ConditionSilent, Reason: host + " is cut off from the station bus: " + cutOff}
	}
	a := Ability{Condition: api.ConditionAble}
	if def.Publishes() {
		a = e.onBus(sender, blackout, func(name string, r Report) api.StreamsReport {
			sinceBoot := e.Reports[host].Age + time.Duration(instance.BootedMs)*time.Millisecond
			if instance.BootedMs > 0 && name != host && r.Age+holdOff > sinceBoot {
				return api.StreamsReport{} // the report describes the silence during the boot
			}
			return r.Guests[def.Name].Streams
		})
	} else if unproved != "" {
		a.Condition = api.ConditionUnknown
	}
	if beat := instance.Heartbeat; beat != nil {
		a = withHeartbeat(a, *beat, blackout)
	}
	switch {
	case instance.Booting:
		return Ability{Condition: api.ConditionStarting, Reason: "it is booting on " + host}
	case a.Able() || unproved == "":
	case a.Condition == api.ConditionUnknown:
		a.Reason = unproved
	default:
		a.Reason = unproved + ", and " + a.Reason
	}
	return a
}

// withHeartbeat returns the Ability a, with a worse condition if the guest's heartbeat is not on time.
func withHeartbeat(a Ability, beat api.StreamFault, blackout time.Duration) Ability {
	switch {
	case !counts(beat, blackout):
		a.Doubt = cmp.Or(a.Doubt, beat.String())
	case beat.State == deadline.Unknown && a.Able():
		a.Condition, a.Reason = api.ConditionUnknown, beat.String()
	case beat.State == deadline.Unknown, a.Condition == api.ConditionSilent:
	case a.Condition == api.ConditionImpaired:
		a.Faults = append(a.Faults, beat)
	default:
		a = Ability{Condition: api.ConditionImpaired, Reason: beat.String(), Faults: []api.StreamFault{beat}}
	}
	return a
}

// ExternalPartner reports whether the relay outside the site that backs up a guest is able to trip. ok is false if the
// guest has no such relay as its redundant partner.
func (e Evidence) ExternalPartner(guest string) (a Ability, ok bool) {
	if !slices.ContainsFunc(e.definition(guest).Streams, func(s config.Stream) bool { return s.OfPartner }) {
		return Ability{}, false
	}
	return e.onBus("", 0, func(_ string, r Report) api.StreamsReport { return r.Guests[guest].Partner }), true
}

// onBus combines what the servers report about one publisher's streams. sender is the server through whose port the
// frames leave, or "". blackout is how long the publisher may be interrupted. A fault that any server sees counts, with
// one exception. A server that receives nothing at all cannot know whether the publisher or its own port has failed, so
// the report of another server that does receive the station bus is used instead.
func (e Evidence) onBus(sender string, blackout time.Duration, of func(string, Report) api.StreamsReport) Ability {
	result := Ability{
		Condition: api.ConditionUnknown,
		Reason:    "none of the servers on the station bus is responding",
	}
	var satisfied []Report      // the servers that see no fault
	var quietHost string        // a server that receives no frames at all from the station bus
	var missedFor time.Duration // for how long quietHost has not received the streams
	var doubt, quietFault string
	for _, host := range e.servers(sender) {
		r := e.Reports[host]
		streams := of(host, r)
		if streams.Count == 0 || r.CutOff != "" {
			continue
		}
		var faults []api.StreamFault
		inOrder := true
		for _, f := range streams.Faults {
			missed := r.Age + time.Duration(f.ForMs)*time.Millisecond
			switch {
			case !counts(f, blackout):
			case f.State == deadline.Unknown:
				inOrder, result.Reason = false, host+" cannot verify it: "+f.String()
			case f.Overdue && host != sender && !r.receivedWithin(missed):
				inOrder, quietHost, missedFor, quietFault = false, host, missed, f.String()
				continue
			default:
				faults = append(faults, f)
			}
			if host == e.Self {
				doubt = cmp.Or(doubt, f.String())
			}
		}
		switch {
		case len(faults) > 0 && faults[0].Overdue && streams.Overdue == streams.Count:
			return Ability{Condition: api.ConditionSilent, Reason: faults[0].String(), Faults: faults}
		case len(faults) > 0:
			return Ability{Condition: api.ConditionImpaired, Reason: faults[0].String(), Faults: faults}
		case inOrder:
			satisfied = append(satisfied, r)
		}
	}
	switch {
	case quietHost != "" && !slices.ContainsFunc(satisfied, func(r Report) bool { return r.receivedWithin(missedFor) }):
		result.Reason = fmt.Sprintf("%s receives nothing from the station bus, and %s", quietHost, quietFault)
	case len(satisfied) > 0:
		return Ability{Condition: api.ConditionAble, Doubt: doubt}
	}
	return result
}

// counts reports whether a stream's fault should change a guest's condition. The fault must have lasted long enough,
// and longer than a planned interruption of the given length would explain.
func counts(f api.StreamFault, blackout time.Duration) bool {
	lasted, missing := time.Duration(f.ForMs)*time.Millisecond, time.Duration(f.MissingMs)*time.Millisecond
	switch {
	case f.State == deadline.Unknown:
		return lasted >= unknownHoldOff+blackout
	case blackout > 0 && missing > 0:
		return missing > blackout+holdOff
	}
	return lasted >= holdOff+blackout
}

// receivedWithin reports whether the server has received a frame from the station bus in the last period d.
func (r Report) receivedWithin(d time.Duration) bool {
	quiet := time.Duration(r.QuietMs) * time.Millisecond
	return quiet < maxQuiet && r.Age+quiet < d
}

// servers returns the hosts that have sent a report, sorted by name, except that the host named first leads the list.
func (e Evidence) servers(first string) []string {
	hosts := slices.Sorted(maps.Keys(e.Reports))
	if i := slices.Index(hosts, first); i > 0 {
		hosts = slices.Insert(slices.Delete(hosts, i, i+1), 0, first)
	}
	return hosts
}

// instance returns the report on the guest's newest instance, and the server that has it. It ignores the destination
// instance of an unfinished move. Unless the guest has just moved, it also ignores instances older than the given
// epoch.
func (e Evidence) instance(guest string, epoch uint64) (host string, newest api.GuestReport) {
	for _, name := range e.servers("") {
		r := e.Reports[name].Guests[guest]
		if r.Status != agent.Incoming && r.Epoch > newest.Epoch && (r.Epoch >= epoch || e.Moved[guest]) {
			host, newest = name, r
		}
	}
	return host, newest
}

// definition returns the guest's definition, or one with only the name if the guest is unknown.
func (e Evidence) definition(guest string) config.Guest {
	if i := slices.IndexFunc(e.Guests, func(g config.Guest) bool { return g.Name == guest }); i >= 0 {
		return e.Guests[i]
	}
	return config.Guest{Name: guest}
}
