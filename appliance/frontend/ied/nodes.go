package ied

import (
	"cmp"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/iec61850/model"
	"bumpless/watchdog/deadline"
)

// The numbers of the points are an interface: add new points at the end of a node, and never reuse a number.

// The numbers that one data set covers. Each size leaves room for the node's points within model.MaxMembers.
const (
	hostsPerSet   = 15
	guestsPerSet  = 12
	streamsPerSet = 50
)

const (
	statusSet   = "Status"
	drainObject = "SPCSO1"
)

func (b *builder) addDevice() {
	overall := model.Ok
	if !b.fresh || b.shows(api.PriorityUrgent) {
		overall = model.Alarm
	} else if b.shows(api.PriorityHigh) {
		overall = model.Warning
	}
	b.add(statusSet, model.Node{Class: "LLN0", Description: "the IED"},
		model.ENC("Mod", model.BehaviourKind, model.On, b.certain()),
		health("Health", overall, b.certain()).
			Describe("Alarm with an urgent alarm or if the daemon does not answer, Warning with a high alarm"))
	b.add(statusSet, model.Node{Class: "LPHD", Inst: 1, Description: "this host"},
		model.DPL(product, b.view.Release, product, b.Site, b.Host),
		b.hardware("PhyHealth", b.Host).Describe("the hardware of this host"),
		model.SPS("Proxy", false, b.certain()))
	b.add(statusSet, model.Node{Class: "LTMS", Inst: 1, Description: "this host's clock"},
		model.VSS("TmSrc", b.TimeSource, b.certain()).Describe("PTP, or the NTP servers"),
		permit("TmChSt1", b.view.ClockSynchronised, b.stamp(true)).Describe("the clock is synchronised"))
}

// hardware returns the health of a host's hardware.
func (b *builder) hardware(name, host string) model.Object {
	value := 0
	for _, h := range b.view.Health {
		if h.Host == host {
			value = map[plan.HealthState]int{
				plan.OK: model.Ok, plan.Degraded: model.Warning, plan.Failing: model.Alarm,
			}[plan.HealthState(h.State)]
		}
	}
	return health(name, value, b.stamp(value != 0))
}

func (b *builder) addChannels() {
	for i, lan := range []string{"LAN A", "LAN B"} {
		exists, up := false, false
		for _, h := range b.view.Paths {
			if i < len(h.Paths) {
				exists, up = true, up || h.Paths[i].Up
			}
		}
		b.add(statusSet, model.Node{Class: "LCCH", Inst: i + 1, Description: lan},
			permit("ChLiv", up, b.stamp(exists)).Describe("another host answers on "+lan))
	}
	if b.Bus == "" {
		return
	}
	bridge := api.Subject{Host: b.Host, Component: b.Bus}
	cut := b.active(api.AlarmBridgeDisconnected, bridge)
	b.add(statusSet, model.Node{Class: "LCCH", Inst: 3, Description: "the station bus"},
		permit("ChLiv", !cut, b.stamp(cut || !b.active(api.AlarmBridgeNotChecked, bridge))).
			Describe("this host's bridge is connected to the station bus"))
}

func (b *builder) addSite() {
	v, s := b.view, b.stamp(true)
	allProtected, noneLost, known := true, true, true
	for _, g := range v.Groups {
		allProtected = allProtected && g.State == api.GroupProtected
		noneLost = noneLost && g.State != api.GroupUnprotected
		known = known && g.State != api.GroupUnknown
	}
	moving := slices.ContainsFunc(v.Guests, func(g api.Guest) bool { return g.Move != "" })
	b.add(statusSet, model.Node{Prefix: "Site", Class: "GGIO", Inst: 1, Description: "the site"},
		permit("Ind1", v.Redundancy.Redundant, s).Describe("the site is fully redundant"),
		permit("Ind2", v.Leader != "", s).Describe("this host knows a leader"),
		permit("Ind3", allProtected, s).Describe("every protection of every bay is able to trip"),
		permit("Ind4", noneLost, b.stamp(known || !noneLost)).
			Describe("every bay has a protection that is able to trip"),
		permit("Ind5", !moving, b.agreed(true)).Describe("no guest is being moved"),
		model.INS("IntIn1", b.hostNumber(v.Leader), s).Describe("the number of the leader, or 0"))
}

func (b *builder) hostNumber(name string) int32 {
	for _, h := range b.view.Hosts {
		if h.Name == name {
			return int32(h.Number)
		}
	}
	return 0
}

// byNumber returns the items that have a number, sorted by it.
func byNumber[T any](items []T, number func(T) int) []T {
	items = slices.DeleteFunc(slices.Clone(items), func(item T) bool { return number(item) == 0 })
	slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(number(a), number(b)) })
	return slices.CompactFunc(items, func(a, b T) bool { return number(a) == number(b) })
}

func hostNode(number int, name string) model.Node {
	return model.Node{Prefix: "Host", Class: "GGIO", Inst: number, Description: "host " + name}
}

// canSwitchOff reports whether the host is drained, and the other hosts can keep the guests running without it.
func canSwitchOff(v *api.View, h api.HostStatus) bool {
	return slices.ContainsFunc(v.Maintenance, func(m api.MaintenanceStatus) bool {
		return m.Host == h.Name && m.CanSwitchOff
	})
}

func (b *builder) addHosts() {
	// This host has a node even if the view lacks it, because the GOOSE stream refers to that node.
	hosts := slices.Concat(b.view.Hosts, []api.HostStatus{{Name: b.Host, Number: b.Number}})
	for _, h := range byNumber(hosts, func(h api.HostStatus) int { return h.Number }) {
		loss := plan.Loss{Gap: plan.GapUnknown}
		if i := slices.IndexFunc(b.view.IfLost, func(l plan.Loss) bool { return l.Host == h.Name }); i >= 0 {
			loss = b.view.IfLost[i]
		}
		s, of, selection := b.agreed(h.Service != ""), h.Name+": ", selectTimeout
		if !b.Drain {
			selection = 0
		}
		objects := []model.Object{
			b.hardware("Health", h.Name).Describe(of + "hardware"),
			permit("Ind1", h.Service == plan.InService, s).Describe(of + "in service"),
		}
		if h.Role != replicated.Witness || h.Name == b.Host && b.GOOSE != nil {
			objects = append(objects,
				permit("Ind2", loss.Tolerated, b.stamp(loss.Gap != plan.GapUnknown)).Describe(of+"can be lost now"),
				permit("Ind3", canSwitchOff(b.view, h), s).
					Describe(of+"drained, can be switched off"),
				model.SPC(drainObject, h.InMaintenance(), s, selection).Describe(of+"drain (on) or return to service (off)"))
		}
		b.add(setOf("Hosts", h.Number, hostsPerSet), hostNode(h.Number, h.Name), objects...)
	}
}

func (b *builder) addGuests() {
	for _, g := range byNumber(b.view.Guests, func(g api.Guest) int { return g.Number }) {
		observed, s, of := b.stamp(g.Condition != api.ConditionUnknown && g.Condition != ""), b.agreed(true), g.Name+": "
		able := api.GroupStatus{State: api.GroupUnknown}
		if i := slices.IndexFunc(b.view.Groups, func(s api.GroupStatus) bool { return s.Name == g.Group }); i >= 0 {
			able = b.view.Groups[i]
		}
		b.add(setOf("Guests", g.Number, guestsPerSet),
			model.Node{Prefix: "Guest", Class: "GGIO", Inst: g.Number, Description: "guest " + g.Name},
			permit("Ind1", g.Condition == api.ConditionAble, observed).Describe(of+"able to trip"),
			model.SPS("Ind2", g.WantRunning, s).Describe(of+"should run"),
			model.SPS("Ind3", g.Move != "", s).Describe(of+"is being moved"),
			model.SPS("Ind4", g.MovePhase == string(replicated.InDoubt), s).
				Describe(of+"the outcome of its move is in doubt"),
			permit("Ind5", g.Replica != nil && g.Replica.InSync && g.Replica.Flaw == "", s).
				Describe(of+"has a replica that is in sync"),
			model.INS("IntIn1", b.hostNumber(g.Owner), s).Describe(of+"the number of its host, or 0"),
			model.INS("IntIn2", int32(able.Able), b.stamp(able.State != api.GroupUnknown)).
				Describe(of+"the protections of its bay that are able to trip"))
	}
}

func (b *builder) addStreams() {
	type stream struct {
		api.StreamStatus
		guest string
	}
	var all []stream
	for _, g := range b.view.Streams {
		for _, s := range g.Streams {
			all = append(all, stream{s, g.Guest})
		}
	}
	for _, s := range byNumber(all, func(s stream) int { return s.Number }) {
		state, of := deadline.State(s.State), s.guest+" "+s.Ref+": "
		stamp := b.stamp(state != deadline.Unknown)
		n := model.Node{Class: "LSVS", Inst: s.Number, Description: "stream " + s.Ref + " of guest " + s.guest}
		objects := []model.Object{
			permit("St", state == deadline.OnTime, stamp).Describe(of + "on time and valid"),
			model.SPS("SimSt", state == deadline.Simulated, stamp).Describe(of + "simulated by a test set"),
		}
		if s.Kind == string(deadline.GOOSE) {
			n.Class, objects = "LGOS", append(objects, model.ORG("GoCBRef", strings.Replace(s.Ref, "$GO$", ".", 1)))
		}
		b.add(setOf("Streams", s.Number, streamsPerSet), n, objects...)
	}
}
