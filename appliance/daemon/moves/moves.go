package moves

import (
	"context"
	"time"

	"bumpless/appliance/daemon/instances"
	"bumpless/appliance/stationbus"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/supervise"
	"bumpless/migrate/xen"
)

const (
	source      = "source"
	destination = "destination"
	abortGrace  = time.Second
	// abortTimeout is for a gateway of a former daemon to die.
	abortTimeout = 10 * time.Second
)

// PrepareIncoming creates the incoming copy and its gateway. What this host
// cannot take is refused here, before anything is sent.
func (h *Host) PrepareIncoming(ctx context.Context, a agent.PrepareIncoming) {
	m := a.Move
	err := h.Copies.StartIncoming(ctx, m, a.NotAfter)
	if err == nil {
		err = h.runGateway(ctx, m, destination, h.destinationConfig(m))
	}
	if err != nil {
		h.Log.Error("prepare for a move", "move", m.ID, "error", err)
		h.Loop.Post(ctx, agent.MoveResult{Move: m.ID, Outcome: replicated.Refused, Why: err.Error()})
	}
}

// RunMove runs the source's gateway.
func (h *Host) RunMove(ctx context.Context, a agent.RunMove) {
	bounded, cancel := context.WithTimeout(ctx, instances.StartTimeout)
	defer cancel()
	here, err := h.Copies.Hypervisor.Probe(bounded)
	if err == nil {
		// A drain comes here without an operator's order having been checked.
		if err := here.CheckOutgoing(h.Copies.Hypervisor.AllSpecs()[a.Move.Guest]); err != nil {
			h.Loop.Post(ctx, agent.MoveResult{Move: a.Move.ID, Outcome: replicated.Refused, Why: err.Error()})
			return
		}
	}
	if err := h.MayStop(ctx, a.Move); err != nil { // before its memory is sent in vain
		h.Log.Warn("a move does not begin", "move", a.Move.ID, "error", err)
		h.expected.ended(a.Move.ID)
		h.Loop.Post(ctx, agent.MoveResult{Move: a.Move.ID, Outcome: notNow(a.Move), Why: err.Error()})
		return
	}
	err = h.EndReplica(bounded, a.Move.Guest)
	if err == nil {
		err = h.Copies.Hypervisor.MarkRan(a.Move.Guest, a.Epoch)
	}
	if err == nil {
		err = h.runGateway(ctx, a.Move, source, h.sourceConfig(a, here))
	}
	if err != nil {
		h.expected.ended(a.Move.ID)
		h.Log.Error("begin a move", "move", a.Move.ID, "error", err)
		h.Loop.Post(ctx, agent.MoveResult{Move: a.Move.ID, Outcome: replicated.Failed, Why: err.Error()})
	}
}

// runGateway starts a gateway and follows it to its end. ctx must last as long as the move.
func (h *Host) runGateway(ctx context.Context, m replicated.Move, role string, cfg any) error {
	dir := h.moveDir(m.ID)
	if err := dir.create(); err != nil {
		return err
	}
	f := following{move: m, role: role}
	f.again = supervise.NewCommitRetry(func() bool { return h.commitAgain(ctx, m) })
	unheard := func() { h.commitUnheard(m, f.again) }
	if h.underXen(m) {
		unheard = func() {} // see Commit
	}
	f.guard = supervise.NewStopTimer(m.BudgetMs, h.Config.Current().Move.MarginMs, func() { h.endSilentGateway(m) }, unheard)
	if h.underXen(m) {
		f.guard.LetRollBack(xen.EndWait + time.Second)
	}
	var arrives *supervise.Takeover
	if role == destination {
		arrives = supervise.NewTakeover()
		f.listener = h.listenFor(m)
	}
	g, err := h.gatewayOf(m, role)
	if err != nil {
		f.listener.Close()
		return err
	}
	err = g.Begin(cfg, func(e gatewayapi.Event) {
		if role == source {
			f.guard.Saw(e)
		} else {
			arrives.Saw(e)
			f.listener.Saw(e)
		}
		h.gatewaySaid(ctx, m, role, e)
	})
	if err != nil {
		f.listener.Close()
		return err
	}
	g.arrival = arrives
	h.gateways.add(m.ID, g)
	h.tasks.Go(func(ctx context.Context) { h.followGateway(ctx, g, f) })
	return nil
}

func (h *Host) underXen(m replicated.Move) bool {
	domain, _ := h.Copies.Hypervisor.Domain(m.Guest, m.Epoch)
	return domain != ""
}

// gatewayOf a move, which has not begun: the one that was expected, or a new one.
func (h *Host) gatewayOf(m replicated.Move, role string) (*gatewayProcess, error) {
	if role == source {
		if g := h.expected.begin(m.ID); g != nil && g.Lives() {
			return g, nil
		}
	}
	return spawnGateway(h.Binary, role, string(h.moveDir(m.ID)))
}

// following is what the daemon knows of a gateway that it follows.
type following struct {
	move     replicated.Move
	role     string
	guard    *supervise.StopTimer
	again    *supervise.CommitRetry    // of a source
	listener *stationbus.FrameListener // of a destination; nil: none
}

// commitUnheard: a source's gateway waits for RUNNING for longer than it takes.
// When the destination's daemon does not make it run either, the log decides, and
// begins when the gateway has ended.
func (h *Host) commitUnheard(m replicated.Move, again *supervise.CommitRetry) {
	runs, g := again.Answered(), h.gateways.get(m.ID)
	switch {
	case g == nil:
	case runs:
		g.Say("runs") // one that died is reported by its end
	default:
		g.Kill()
	}
}

// endSilentGateway kills a source's gateway whose guest is stopped for as long as
// its budget allows, or that does not end when the guest runs elsewhere.
// followGateway reports its end, and the agent goes on from there.
func (h *Host) endSilentGateway(m replicated.Move) {
	if g := h.gateways.get(m.ID); g != nil {
		g.Kill() // first: a log that does not take its lines must not keep the guest stopped
		h.Log.Warn("a gateway said nothing for longer than it may: killed", "move", m.ID, "budget_ms", m.BudgetMs)
	}
}

// followGateway reports the end, once the process is gone.
func (h *Host) followGateway(ctx context.Context, g *gatewayProcess, f following) {
	select {
	case <-g.Done:
	case <-ctx.Done():
		return // the gateway outlives the daemon
	}
	f.guard.Ended()
	f.listener.Close()
	r := agent.MoveResult{Move: f.move.ID, Outcome: replicated.Failed, Why: "its gateway ended without a word"}
	if g.Result != nil {
		r.Outcome, r.Why = outcomes[g.Result.Outcome], g.Result.Reason
	}
	if r.Outcome == "" {
		r.Outcome = replicated.Failed
	}
	if r.Outcome == replicated.Refused && g.notNow.Load() {
		r.Outcome = notNow(f.move)
	}
	if f.role == source {
		h.sourceEnded(f, &r)
	} else {
		h.destinationEnded(ctx, g.arrival, f.move, &r)
	}
	h.gateways.remove(f.move.ID)
	h.expected.ended(f.move.ID)
	stays := f.role == source && !r.Committed && r.Outcome != replicated.Moved
	if !stays {
		h.Copies.Observe(ctx) // the agent must have looked after the gateway's end
	} // else its guest may be stopped, and a look takes seconds beside a QEMU that does not answer
	h.Loop.Post(ctx, r)
	h.Log.Info("gateway ended", "move", f.move.ID, "side", f.role, "outcome", r.Outcome, "committed", r.Committed, "reason", r.Why)
	if g.Garbled != nil {
		h.Log.Warn("a gateway was not understood", "move", f.move.ID, "error", g.Garbled)
	}
	h.Copies.Observe(ctx)
	if f.role == source && g.Result != nil && g.Result.LinkBroke {
		h.tryAgain(ctx, f.move, *g.Result)
	}
	h.removeOldMoves(time.Now())
}

func (h *Host) sourceEnded(f following, r *agent.MoveResult) {
	r.Committed = r.Outcome != replicated.Moved && h.moveDir(f.move.ID).committed(gatewayapi.CommittedMarker)
	if r.Committed && f.again.Soon() {
		r.Outcome, r.Committed, r.Why = replicated.Moved, false, "the destination's daemon says that it runs there: "+r.Why
	}
}

func (h *Host) destinationEnded(ctx context.Context, a *supervise.Takeover, m replicated.Move, r *agent.MoveResult) {
	runs, why := a.End(ctx, r.Outcome == replicated.Moved, func() error { return h.runIncoming(ctx, m) })
	if !runs {
		r.Why += "; " + why
		return
	}
	if r.Outcome != replicated.Moved {
		r.Outcome, r.Why = replicated.Moved, "continued in its gateway's place: "+r.Why
	}
	if err := h.Copies.Hypervisor.MarkRan(m.Guest, m.Epoch); err != nil { // the next look does it, if the copy lives
		h.Log.Warn("a copy that a move has brought counts as incoming", "move", m.ID, "error", err)
	}
}

var outcomes = map[gatewayapi.Outcome]replicated.Outcome{
	gatewayapi.Moved: replicated.Moved, gatewayapi.RolledBack: replicated.RolledBack, gatewayapi.Refused: replicated.Refused,
	gatewayapi.Failed: replicated.Failed, gatewayapi.InDoubt: replicated.Failed,
}

// AbortMove ends this host's gateway of the move, and only then looks for the
// commit marker: a gateway that lives could still commit.
func (h *Host) AbortMove(ctx context.Context, a agent.AbortMove) {
	bounded, cancel := context.WithTimeout(ctx, abortTimeout)
	defer cancel()
	h.Log.Info("abort a move", "move", a.Move, "reason", a.Why)
	if g := h.gateways.get(a.Move); g != nil {
		if g.arrival != nil && h.inDoubt(a.Move) {
			// The log says that the source has committed: nobody waits for this
			// gateway's last word.
			g.arrival.Commit()
			g.Kill()
		}
		grace := abortGrace
		if m, known := h.Loop.State().FindMove(a.Move); known && h.underXen(m) {
			grace = abortTimeout / 2 // xl resumes the guest meanwhile
		}
		g.Abort(bounded, grace, a.Why) // followGateway reports
		return
	}
	dir := h.moveDir(a.Move)
	for _, role := range []string{source, destination} {
		if err := dir.endStray(bounded, role); err != nil {
			h.Log.Error("end a former daemon's gateway", "move", a.Move, "error", err)
			return // the agent asks again
		}
	}
	r := agent.MoveResult{Move: a.Move, Outcome: replicated.Failed, Committed: dir.committed(gatewayapi.CommittedMarker), Why: a.Why}
	if r.Committed {
		h.Copies.Observe(ctx)
	}
	h.Loop.Post(ctx, r)
	h.Copies.Observe(ctx)
}

func (h *Host) inDoubt(move string) bool {
	m, ok := h.Loop.State().FindMove(move)
	return ok && m.Phase == replicated.InDoubt
}
