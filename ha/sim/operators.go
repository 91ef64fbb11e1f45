package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// groups maps each guest to its redundancy group. The guests main1 and main2 form a redundant pair.
var groups = map[string]string{"main1": "protection", "main2": "protection", "scada": "", "gateway": ""}

var siteGuests = slices.Sorted(maps.Keys(groups))

// registerSite proposes the first revision of the configuration, as a leader's daemon does.
func (d *daemon) registerSite() {
	w := d.h.w
	if d.h.log().states[d.h.raft.applied].Config.Revision > 0 {
		return
	}
	c := w.settings(0, w.first)
	for _, name := range siteGuests {
		c.Define = append(c.Define, w.definition(name))
	}
	by := replicated.Requester{Name: d.h.name, Role: replicated.RoleHost}
	d.submit(replicated.Command{By: by, SetConfig: c}, true, func(bool, replicated.Result) {})
}

// settings returns a change of the settings to the given timing.
func (w *World) settings(base uint64, t agent.Timing) *replicated.SetConfig {
	c := &replicated.SetConfig{Base: base, Settings: fmt.Sprint(t.Replicated()), Timing: t.Replicated()}
	c.KeepApart = w.Seed%5 == 0 && !w.Disks // a guest's only disk could be on its partner's host for ever
	for _, h := range w.hosts {
		if !h.spare {
			c.Hosts = append(c.Hosts, registration(h))
		}
	}
	return c
}

func registration(h *host) replicated.HostSpec {
	return replicated.HostSpec{Name: h.name, Role: h.role, MemoryMiB: 8192}
}

// spec returns the current configuration of a guest.
func (w *World) spec(name string) replicated.GuestSpec {
	disk, local := w.disks[name]
	return replicated.GuestSpec{
		LocalDisk: local,
		Replicate: disk.replicate,
		Name:      name,
		MemoryMiB: 1024,
		Group:     groups[name],
		BudgetMs:  300,
		Failover:  w.isolated[name],
		Standby:   w.standby[name],
	}
}

// changeIsolation returns a change of a guest's failover policy that keeps its definition.
func (w *World) changeIsolation(g replicated.Guest, s replicated.State) *replicated.SetConfig {
	w.isolated[g.Name] = pick(w, []plan.Failover{"", plan.Auto, plan.Fenced, plan.Pinned})
	c := w.define(g.Name, s)
	c.Define[0].Definition = g.Definition
	return c
}

// operate periodically submits a random operator request through a random host.
func (w *World) operate() {
	if w.faultsEnded {
		return
	}
	pause := w.between(300*time.Millisecond, 3*time.Second)
	if w.moving {
		pause /= 3
	}
	w.after(pause, w.operate)
	c := replicated.Command{
		By: replicated.Requester{Name: "operator", Role: []string{"OPERATOR", "ENGINEER"}[w.rng.IntN(2)]},
	}
	state := w.log.state()
	if len(state.Guests) == 0 {
		return
	}
	if len(state.Alarms) > 0 && w.chance(0.1) {
		w.handleAlarm(c.By, pick(w, state.Alarms))
	}
	name := pick(w, guests(state))
	what := w.rng.IntN(20)
	if w.moving && w.chance(0.9) {
		what = 9
	}
	switch g := state.Guests[name]; what {
	case 12:
		w.raiseLevel()
		return
	case 19:
		c.SetPower = &replicated.SetPower{Guest: name, To: replicated.PowerRestart, GraceMs: newReleaseGraceMs}
		w.submit(c)
		return
	case 18:
		w.saveHost(pick(w, w.hosts))
		return
	case 17:
		if d := pick(w, w.hosts).d; d != nil {
			d.run(d.beginDrill)
		}
		return
	case 13:
		c.RemoveHost = &replicated.RemoveHost{Host: pick(w, w.hosts).name}
	case 14:
		c.SetPower = w.power(name)
	case 15:
		if len(g.MayRun) > 0 && w.chance(0.6) {
			c.SetPower = &replicated.SetPower{Guest: name, To: replicated.PowerOff}
		} else {
			c.SetConfig = &replicated.SetConfig{Base: state.Config.Revision, Remove: []string{name}}
		}
	case 16:
		c.SetConfig = w.define(name, state)
	case 11:
		c.SetConfig = w.changeIsolation(g, state)
	case 10:
		w.assignRandomly(g)
		return
	case 0:
		c.SetPower = &replicated.SetPower{Guest: name, To: replicated.PowerOn}
		if w.chance(0.2) {
			c.SetPower.To = replicated.PowerOff
		}
	case 1, 2, 3:
		c.SetMaintenance = &replicated.SetMaintenance{Host: pick(w, w.hosts).name, On: w.chance(0.4)}
	default:
		to := pick(w, w.hosts)
		for range 2 { // prefer a valid destination
			if to.name == g.Owner || to.role != replicated.Server {
				to = pick(w, w.hosts)
			}
		}
		c.BeginMove = &replicated.BeginMove{ID: state.NextMoveID(name, to.name), Guest: name, To: to.name,
			Epoch:  g.Epoch,
			Reason: "operator"}
	}
	c.Force = c.By.Role == "ENGINEER" && w.chance(0.3)
	w.submit(c)
}

// handleAlarm simulates an operator who acknowledges, shelves or unshelves alarm r. The alarm may occur again before
// the command is applied.
func (w *World) handleAlarm(by replicated.Requester, r replicated.StoredAlarm) {
	w.submit(replicated.Command{By: by, HandleAlarms: &replicated.HandleAlarms{
		Action: pick(w, []replicated.AlarmAction{replicated.Acknowledge, replicated.Shelve, replicated.Unshelve}),
		Alarms: []replicated.HandledAlarm{{Key: r.Key, Occurrence: replicated.Occurrence{LatchIndex: r.Latch.Index}}},
		ForMs:  60_000,
		Reason: "operator",
	}})
}

// repeatFailedMove simulates an impatient operator who repeats a failed move while its cleanup is still in progress.
func (w *World) repeatFailedMove(m replicated.Move) {
	if !w.faulty() || !w.chance(0.4) {
		return
	}
	epoch := w.log.state().Guests[m.Guest].Epoch
	w.after(w.between(0, pick(w, []time.Duration{20 * time.Millisecond, 500 * time.Millisecond})), func() {
		w.submit(replicated.Command{
			By: replicated.Requester{Name: "operator", Role: "ENGINEER"},
			BeginMove: &replicated.BeginMove{
				ID:     replicated.MoveID(m.Guest, epoch+1),
				Guest:  m.Guest,
				To:     m.To,
				Epoch:  epoch,
				Reason: "operator",
			},
			Force: true,
		})
	})
}

// cancelSometimes simulates an operator who cancels a move, or the drain that it belongs to, in a random phase.
func (w *World) cancelSometimes(m replicated.Move) {
	if !w.faulty() || !w.chance(0.15) {
		return
	}
	c := &replicated.Cancel{Move: m.ID}
	if m.Cause == plan.CauseDrain && w.chance(0.5) {
		c = &replicated.Cancel{Host: m.From}
	}
	w.after(w.between(0, 2*time.Second), func() {
		w.submit(replicated.Command{By: replicated.Requester{Name: "operator", Role: "OPERATOR"}, Cancel: c})
	})
}

// submit proposes a command through a random host, sometimes after a long delay.
func (w *World) submit(c replicated.Command) {
	w.after(w.often(10*time.Millisecond, 8*time.Second), func() {
		if d := pick(w, w.hosts).d; d != nil {
			d.run(func() { d.submit(c, false, func(bool, replicated.Result) {}) })
		}
	})
}

// assignRandomly makes the leader assign a guest to a random host, as a different release might. Apply must refuse
// every unsafe assignment.
func (w *World) assignRandomly(g replicated.Guest) {
	if h := w.log.leader; h != nil && h.d != nil {
		w.assign(g, pick(w, w.hosts))
	}
}

// maybeAssignToReplica sometimes makes the leader assign a guest whose instance has just ended to its replica's host.
func (w *World) maybeAssignToReplica(g replicated.Guest) {
	if to := w.host(g.Replica.Host); to != nil && w.faulty() && w.chance(0.5) {
		w.after(0, func() { w.assign(g, to) })
	}
}

func (w *World) assign(g replicated.Guest, to *host) {
	h := w.log.leader
	if h == nil || h.d == nil {
		return
	}
	if _, may := g.MayRun[to.name]; may && to.name == h.name {
		return // Apply would trust the leader's claim that its own previous instance is dead
	}
	h.d.submit(replicated.Command{
		By:     replicated.Requester{Name: h.name, Role: replicated.RoleHost},
		Assign: &replicated.Assign{Guest: g.Name, To: to.name, Epoch: g.Epoch, Reason: "random placement"},
	}, true, func(bool, replicated.Result) {})
}

// heal ends all faults, and brings every host and guest back into service.
func (w *World) heal() {
	w.faultsEnded = true
	w.logf("", "ALL FAULTS END")
	w.net.heal()
	w.log.stalled = 0
	w.withoutSpares()
	for _, h := range w.hosts {
		h.edge, h.messageDelay, h.dog.broken, h.dog.stubborn, h.health = min(h.edge, w.now), 0, false, false, well
		h.busDownUntil, h.readOnly = min(h.busDownUntil, w.now), min(h.readOnly, w.now)
		h.replicasFailUntil, h.liesUntil = 0, 0
		h.mutedUntil, h.unpluggedUntil = min(h.mutedUntil, w.now), min(h.unpluggedUntil, w.now)
		for _, p := range h.procs {
			p.stuck, p.hidden, p.hungUntil, p.freed = false, false, min(p.hungUntil, w.now), w.now
		}
		for _, g := range h.migrations {
			g.dieAt = ""
		}
		if h.d != nil {
			h.d.slow = 0
			h.d.thaw()
		}
		if h.holder != nil {
			h.holder.thaw()
		}
		if w.log.state().Level > h.release {
			h.endDaemon() // update a host that was not a member when the feature level was raised
			h.release = newRelease
		}
		w.after(w.between(0, 3*time.Second), func() {
			h.powerOn()
			h.startDaemon()
		})
	}
	w.after(5*time.Second, w.restore)
}

// asRestored reports whether every guest is set to run and every host is in service.
func asRestored(s replicated.State) bool {
	for _, h := range s.Hosts {
		if h.Service != plan.InService {
			return false
		}
	}
	for _, name := range siteGuests {
		if g := s.Guests[name]; !g.WantRunning {
			return false
		}
	}
	return true
}

// restore repeats the commands that bring all hosts and guests back into service until they are applied.
func (w *World) restore() {
	state, again := w.log.state(), len(w.log.state().Guests) == 0 || w.confirmOff()
	again = w.restoreDisks() || again
	by := replicated.Requester{Name: "engineer", Role: "ENGINEER"}
	for _, h := range w.hosts {
		if s := state.Hosts[h.name]; s.Service != plan.InService {
			again = true
			w.submit(replicated.Command{By: by, SetMaintenance: &replicated.SetMaintenance{Host: h.name}})
			w.submit(replicated.Command{By: by, AddHost: &replicated.AddHost{HostSpec: registration(h)}})
		}
	}
	for _, name := range siteGuests {
		switch g, known := state.Guests[name]; {
		case !known:
			again = true
			w.submit(replicated.Command{By: by, SetConfig: w.define(name, state)})
		case !g.WantRunning:
			again = true
			w.submit(replicated.Command{By: by, SetPower: &replicated.SetPower{Guest: name, To: replicated.PowerOn}})
		}
	}
	if again {
		w.after(time.Second, w.restore)
		return
	}
	w.check.restored = w.now
}

// power returns a random power request for a guest, usually with time for a graceful shutdown.
func (w *World) power(guest string) *replicated.SetPower {
	to := pick(w,
		[]replicated.Power{replicated.PowerOn, replicated.PowerOff, replicated.PowerRestart, replicated.PowerRestart})
	return &replicated.SetPower{Guest: guest, To: to, GraceMs: pick(w, []int{0, 500, 5000, 20000})}
}

// define returns a command that changes a guest's definition or adds a removed guest again.
func (w *World) define(guest string, s replicated.State) *replicated.SetConfig {
	return &replicated.SetConfig{Base: s.Config.Revision, Define: []replicated.DefineGuest{w.definition(guest)}}
}

// definition returns a definition of the guest that differs from all earlier ones.
func (w *World) definition(guest string) replicated.DefineGuest {
	d := replicated.DefineGuest{
		GuestSpec:   w.spec(guest),
		Definition:  fmt.Sprintf("%s as of %v", guest, w.now),
		WantRunning: true,
	}
	if d.LocalDisk {
		d.Disks, d.DiskHost = []string{diskPath(guest)}, w.disks[guest].firstHost
	}
	return d
}
