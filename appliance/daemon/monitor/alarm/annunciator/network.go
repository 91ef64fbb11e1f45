package annunciator

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// path is what one host reports about its network connection to another host.
type path struct {
	from string
	api.PathReport
}

// networkAlarms turns the failed network paths that the hosts report into alarms that name the cause: an unreachable
// host, a LAN that all hosts have lost, a host that is cut off from one LAN, or a single path. It returns an alarm once
// for each host that reports it.
func networkAlarms(in Inputs) (alarms []api.Alarm) {
	byLAN := map[string][]path{}
	for _, from := range slices.Sorted(maps.Keys(in.Reports)) {
		if !in.current(from) {
			continue
		}
		toSilent := map[string][]api.PathReport{}
		for _, p := range in.Reports[from].Paths {
			if in.current(p.To) {
				byLAN[p.LAN] = append(byLAN[p.LAN], path{from, p})
			} else {
				toSilent[p.To] = append(toSilent[p.To], p)
			}
		}
		for host, paths := range toSilent {
			if in.expected(host) && !slices.ContainsFunc(paths, func(p api.PathReport) bool { return !in.lost(p) }) {
				alarms = append(alarms, unreachable(in.State.Hosts[host], host, paths))
			}
		}
	}
	for lan, paths := range byLAN {
		alarms = append(alarms, in.lanAlarms(lan, paths)...)
		alarms = append(alarms, datagramAlarms(lan, paths)...)
	}
	return alarms
}

// datagramAlarms returns an alarm if any of the paths over one LAN carries pings but no datagrams.
func datagramAlarms(lan string, paths []path) []api.Alarm {
	var pairs []string
	for _, p := range paths {
		if p.NoDatagrams {
			pairs = append(pairs, min(p.from, p.To)+" and "+max(p.from, p.To))
		}
	}
	if len(pairs) == 0 {
		return nil
	}
	slices.Sort(pairs)
	return []api.Alarm{api.NewAlarm(api.AlarmLANBlocksUDP, api.Subject{Component: lan}, fmt.Sprintf(
		"UDP on port 7001 gets no answer over %s between %s. The hosts depend on the other LAN. Check the firewalls",
		lan, strings.Join(slices.Compact(pairs), ", and between ")))}
}

// expected reports whether the host should answer pings. That is true of a Raft voter, and of a member of the site that
// has been up before, unless it is switched off to save power.
func (in Inputs) expected(host string) bool {
	h := in.State.Hosts[host]
	if h.KeepsVote {
		return false
	}
	return in.Voters[host] || h.HasVote() && (h.Boot != "" || h.WitnessBoot != "")
}

func (in Inputs) lost(p api.PathReport) bool { return !p.Up && p.For > in.PathTimeout }

func unreachable(h replicated.Host, name string, paths []api.PathReport) api.Alarm {
	a := api.NewAlarm(api.AlarmHostUnreachable, api.Subject{Host: name},
		"no answer from host "+name+" over any LAN. The site tolerates one failure fewer until it is back. "+
			"Check that the host is switched on and that its daemon is running")
	if h.Service == plan.Maintenance {
		a.Priority = api.PriorityLow
		a.Text = "host " + name + " is in maintenance and does not answer. " +
			"The site tolerates one failure fewer until it is back"
	}
	for _, p := range paths {
		a.SinceMs = max(a.SinceMs, p.SinceMs)
	}
	return a
}

// lanAlarms returns the alarms for the paths over one LAN between hosts whose reports are current.
func (in Inputs) lanAlarms(lan string, paths []path) (alarms []api.Alarm) {
	// If the host at one end has just found the network path working, treat the path as recovering, even though the
	// other host still reports it as down.
	down := func(p path) bool {
		i := slices.IndexFunc(paths, func(q path) bool { return q.from == p.To && q.To == p.from })
		if i >= 0 && p.Up != paths[i].Up {
			return min(p.For, paths[i].For) > Suspect(in.PathTimeout)
		}
		return !p.Up
	}
	connected := map[string]bool{} // the hosts that have a working path on this LAN
	for _, p := range paths {
		if !down(p) {
			connected[p.from], connected[p.To] = true, true
		}
	}
	for _, p := range paths {
		if !in.lost(p.PathReport) || !down(p) {
			continue
		}
		raise := func(id api.AlarmKind, host, format string, args ...any) {
			a := api.NewAlarm(id, api.Subject{Host: host, Component: lan}, fmt.Sprintf(format, args...))
			a.SinceMs = p.SinceMs
			alarms = append(alarms, a)
		}
		const cutOff = "host %s reaches no other host over %s: check its cable, its port and its address"
		switch {
		case len(connected) == 0:
			raise(api.AlarmLANLost, "",
				"no host gets an answer over %s: check the switch, the cables and the addresses", lan)
		case !connected[p.To]:
			raise(api.AlarmLANPathLost, p.To, cutOff, p.To, lan)
		case !connected[p.from]:
			raise(api.AlarmLANPathLost, p.from, cutOff, p.from, lan)
		default:
			raise(api.AlarmLANPathLost, min(p.from, p.To),
				"hosts %s and %s exchange no answer over %s: check the switches and firewalls between them",
				min(p.from, p.To), max(p.from, p.To), lan)
		}
	}
	return alarms
}

// Contacts returns the Raft commands that record in the cluster state what the hosts have reported: which hosts are
// unreachable, and the current boot of each witness.
func Contacts(in Inputs) (commands []replicated.ReportContact) {
	alarms := networkAlarms(in)
	for _, name := range slices.Sorted(maps.Keys(in.State.Hosts)) {
		h, boot := in.State.Hosts[name], in.Reports[name].Boot
		lost := slices.ContainsFunc(alarms, func(a api.Alarm) bool {
			return a.ID == api.AlarmHostUnreachable && a.Subject.Host == name
		})
		switch {
		case h.Service == plan.Removed:
		case lost && !h.Unreachable:
			commands = append(commands, replicated.ReportContact{Host: name, Unreachable: true})
		case !in.current(name):
		case h.Role == replicated.Witness && boot != "" && boot != h.WitnessBoot:
			commands = append(commands, replicated.ReportContact{Host: name, Boot: boot})
		case h.Unreachable:
			commands = append(commands, replicated.ReportContact{Host: name})
		}
	}
	return commands
}
