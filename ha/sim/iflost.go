package sim

import (
	"slices"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Some runs end with a test of the predictions of plan.IfLost. Once the cluster has recovered from the faults, the
// site's settings are varied at random, and the leader is asked what the loss of a host would do. That host then loses
// its power, and the checker compares the answer with what happens.

// testsIfLost reports whether this run ends with a test of plan.IfLost.
func (w *World) testsIfLost() bool { return w.Script == nil && w.Seed%3 == 0 }

// testIfLost runs the test, and then ends the run.
func (c *checker) testIfLost() {
	w := c.w
	w.varySite()
	w.after(4*time.Second, func() {
		switch h := pick(w, w.hosts); w.rng.IntN(5) {
		case 0:
			w.submit(replicated.Command{By: engineer, SetMaintenance: &replicated.SetMaintenance{Host: h.name, On: true}})
		case 1:
			h.powerOff("lost before the question")
		}
	})
	w.after(4*time.Second+c.longest(w.longestTiming().FailoverDelay())+10*time.Second, c.askAndCut)
}

var engineer = replicated.Requester{Name: "engineer", Role: "ENGINEER"}

// varySite changes the simulated site at random: the servers get little memory, and the guests get random failover
// policies.
func (w *World) varySite() {
	state := w.log.state()
	c := w.settings(state.Config.Revision, w.Timing)
	c.Settings, c.Timing = state.Config.Settings, state.Config.Timing
	for i := range c.Hosts {
		c.Hosts[i].MemoryMiB = pick(w, []int{2048, 3072, 8192})
	}
	for _, name := range guests(state) {
		g := state.Guests[name]
		g.Failover = pick(w, []plan.Failover{"", "", plan.Auto, plan.Fenced, plan.Pinned})
		d := w.definition(name)
		d.GuestSpec, d.Definition = g.GuestSpec, g.Definition
		c.Define = append(c.Define, d)
	}
	w.submit(replicated.Command{By: engineer, SetConfig: c})
}

// askAndCut asks the leader to predict the effect of losing a random host. It then cuts that host's power, and
// schedules checks that compare the prediction with what happens.
func (c *checker) askAndCut() {
	w, lost := c.w, pick(c.w, c.w.hosts)
	leader, before := w.log.leader, w.log.state()
	if leader == nil || leader.d == nil || len(before.Moves) > 0 {
		c.done = true // skip the test: the outcome of a move in progress depends on exactly when the host fails
		return
	}
	f := leader.d.agent.Facts(leader.clock())
	for i := range f.Hosts { // as the daemon does
		h := &f.Hosts[i]
		h.Contact = h.Contact || !h.Server && w.host(h.Name).on
		h.HasFence, h.FenceUsable = w.Fences, w.Fences
	}
	loss := plan.IfLost(f, lost.name)
	w.logf(leader.name, "if %s is lost: %s", lost.name, loss.Consequences())
	lost.powerOff("lost after the question")
	lost.dead = true
	end := c.longest(f.FailoverDelay) + 10*time.Second
	for _, fate := range loss.Guests {
		at := end
		if fate.Verdict == plan.Restarts {
			at = c.longest(time.Duration(fate.WithinS) * time.Second)
			w.Stats.PredictedRestarts++
		} else if fate.Verdict == plan.StaysDown {
			w.Stats.PredictedOutages++
		}
		w.after(at, func() { c.compareFate(fate, lost.name, before.Index) })
		end = max(end, at)
	}
	w.after(end, func() { c.done = true })
}

// compareFate checks that a host's failure affected a guest as plan.IfLost predicted. asked is State.Index at the time
// of the prediction.
func (c *checker) compareFate(fate plan.Fate, lost string, asked uint64) {
	state := c.w.log.state()
	startedOn := ""
	if i := slices.IndexFunc(state.Events, func(e replicated.Event) bool {
		return e.Index > asked && e.Kind == replicated.EventGuestAssigned && e.Guest == fate.Guest
	}); i >= 0 {
		startedOn = state.Events[i].Host
	}
	_, moving := state.Moves[fate.Guest]
	runs := len(c.running(fate.Guest)) > 0
	ok := true
	switch fate.Verdict {
	case plan.KeepsRunning:
		ok = (runs || moving) && startedOn == ""
	case plan.Restarts:
		ok = (runs || moving) && startedOn == fate.Host
	case plan.Covered, plan.StaysDown:
		// A later move, for example to separate partners, may make room for the guest.
		madeRoom := slices.ContainsFunc(state.PastMoves, func(m replicated.Move) bool {
			return m.Index > asked && m.Outcome == plan.Moved && m.From == startedOn
		})
		ok = !runs && startedOn == "" || madeRoom && state.Guests[fate.Guest].LocalDisk
	}
	if !ok {
		c.fail("IfLost(%s) predicted %q, but the guest runs: %v, and was started on %q", lost, fate, runs, startedOn)
	}
}
