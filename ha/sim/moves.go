package sim

import (
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// moves holds a daemon's state of the moves in progress. It models appliance/daemon/guests/moves.
type moves struct {
	gates    map[string]*migration // by move ID: the migrators that this daemon started
	ended    map[*migration]bool
	arrivals map[string]*arrival // at the destination
	retries  map[string]*retry   // at the source
}

func newMoves() moves {
	return moves{
		gates:    map[string]*migration{},
		ended:    map[*migration]bool{},
		arrivals: map[string]*arrival{},
		retries:  map[string]*retry{},
	}
}

func (d *daemon) prepare(a agent.PrepareIncoming, end func()) {
	m, w := a.Move, d.h.w
	refuse := func(why string) {
		d.post(agent.MoveResult{Move: m.ID, Outcome: plan.Refused, Why: why})
		end()
	}
	if !w.faultsEnded && w.chance(0.05) {
		d.post(agent.GuestStarted{Guest: m.Guest, Epoch: m.Epoch, Err: "another QEMU version"})
		refuse("another QEMU version")
		return
	}
	d.start(m.Guest, m.Epoch, a.NotAfter, true, func(err string) {
		if err != "" {
			refuse(err)
			return
		}
		d.observe(func() {
			if !w.faultsEnded && w.chance(0.03) {
				refuse("no migration process")
				return
			}
			d.runMigration(m, destination, m.Epoch)
			end()
		})
	})
}

func (d *daemon) runMove(a agent.RunMove, end func()) {
	if a.TakesOver {
		d.takeOver(a.Move)
	} else {
		d.runMigration(a.Move, source, a.Epoch)
	}
	end()
}

func (d *daemon) runMigration(m replicated.Move, role string, epoch uint64) *migration {
	g := &migration{h: d.h, d: d, move: m, role: role, epoch: epoch, alive: true}
	if w := d.h.w; !w.faultsEnded && w.chance(0.15) {
		g.dieAt = pick(w, phases)
		if w.chance(0.5) {
			g.dieAt = pick(w, phases[3:]) // prefer the phases in which the guest is stopped
		}
	}
	d.h.migrations = append(d.h.migrations, g)
	d.gates[m.ID] = g
	if role == destination {
		d.arrivals[m.ID] = &arrival{}
	}
	g.later(d.h.w.often(20*time.Millisecond, time.Second), g.begin)
	return g
}

// migrationEnded models the real daemon. After the migrator has exited, it checks the flag
// file that shows whether the guest was handed over. It delivers a list of the host's processes to the agent before the
// MoveResult.
func (d *daemon) migrationEnded(g *migration, r agent.MoveResult) {
	d.ended[g] = true
	r.Move = g.move.ID
	r.Committed = g.role == source && r.Outcome != plan.Moved && d.h.commits[g.move.ID]
	report := func(runs bool) {
		if runs {
			r.Outcome, r.Committed = plan.Moved, false
		}
		if d.gates[g.move.ID] == g {
			delete(d.gates, g.move.ID)
		}
		d.observe(func() {
			d.post(r)
			d.observe(func() {})
		})
	}
	switch {
	case g.role == destination:
		d.decide(g, r.Outcome == plan.Moved, report)
	case r.Committed:
		d.retryCommit(g.move, reportWait, report)
	default:
		report(false)
	}
}

// abort terminates this host's migrator for the move. Only then does it check the commit file that shows
// whether the guest was handed over.
func (d *daemon) abort(a agent.AbortMove, end func()) {
	if g := d.gates[a.Move]; g != nil {
		if m, ok := d.agent.State().FindMove(a.Move); ok && m.Phase == replicated.InDoubt && g.role == destination {
			d.arrivals[a.Move].commit() // only the source can report a move in doubt, so it has committed
			g.vanish()
		}
		g.abort(a.Why)
		d.after(time.Second, func() {
			if g.alive {
				g.vanish() // migrationEnded reports the exit
			}
			end()
		})
		return
	}
	for _, g := range slices.Clone(d.h.migrations) {
		if g.move.ID == a.Move {
			g.vanish()
		}
	}
	d.observe(func() {
		d.post(agent.MoveResult{Move: a.Move, Outcome: plan.Failed, Committed: d.h.commits[a.Move], Why: a.Why})
		d.observe(func() {})
		end()
	})
}
