package moves

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

// A standby's migrators run for days, and a move that takes them over must stop the guest within a fraction
// of a second. So the slow steps of a move happen when the standby begins: probing QEMU, checking the destination and
// starting the instance. The steps that cost something while they last begin with the move: see supervision.

// sourceStandby is what the source's daemon knows about a standby.
type sourceStandby struct {
	guest      string
	here       vm.Capabilities // of this host, when the standby began
	fixedMs    int             // the estimate that the migrator was given
	wasWarm    bool
	report     api.StandbyReport
	reportedAt time.Duration // 0 before the first report
}

// RunStandby carries out agent.RunStandby.
func (h *Host) RunStandby(ctx context.Context, a agent.RunStandby) {
	settings := h.standbySettings()
	if err := h.startStandby(ctx, a); err != nil {
		h.expected.ended(a.Move.ID)
		h.standbyFailed(ctx, a.Move, err)
		return
	}
	h.keepSeed(a.Move, a.Epoch)
	h.watchStandby(ctx, a.Move, func(context.Context) error {
		if !reflect.DeepEqual(settings, h.standbySettings()) {
			return errors.New("the site's settings for moves or links have changed")
		}
		return h.checkLagging(a.Move)
	})
}

// checkLagging returns an error if standby m lags according to an estimate of the stop that has since fallen.
func (h *Host) checkLagging(m replicated.Move) error {
	g := h.migrators.get(m.ID)
	if g == nil {
		return nil
	}
	g.mu.Lock()
	s := g.standby
	g.mu.Unlock()
	if s.report.CopiedPercent == 100 && !s.report.Warm && h.FixedMs(m.Guest, s.here) < s.fixedMs {
		return errors.New("the estimate of the guest's stop has fallen")
	}
	return nil
}

// destinationCheck returns the check of standby m on its destination. resumeLatencyMs is the value that the standby has
// announced to its source, which would also use it for the move.
func (h *Host) destinationCheck(m replicated.Move, resumeLatencyMs int) func(context.Context) error {
	check := h.Instances.StandbyCheck(m)
	return func(ctx context.Context) error {
		if h.Instances.ResumeLatencyMs(m.Guest) != resumeLatencyMs {
			return errors.New("the estimate of the guest's resume latency has changed")
		}
		return check(ctx)
	}
}

// standbySettings returns the site's settings that a migrator reads only when it starts.
func (h *Host) standbySettings() []any {
	site := h.Config.Current()
	return []any{site.Links, site.Move.Policy, site.Move.MarginMs}
}

func (h *Host) startStandby(ctx context.Context, a agent.RunStandby) error {
	defer h.begin(a.Move.ID)()
	if !h.Loop.State().HasMoveOrStandby(a.Move) { // a late process would take QEMU from the guest's next standby
		return errors.New("the standby has already ended")
	}
	bounded, cancel := context.WithTimeout(ctx, h.PrepareLimit())
	defer cancel()
	here, err := h.Instances.Hypervisor.Probe(bounded)
	if err == nil {
		err = h.Instances.Hypervisor.MarkRan(a.Move.Guest, a.Epoch)
	}
	if err != nil {
		return err
	}
	cfg := h.sourceConfig(agent.RunMove{Move: a.Move, Epoch: a.Epoch}, here)
	cfg.Standby = true
	if err := h.runMigrator(ctx, a.Move, source, cfg); err != nil {
		return err
	}
	if g := h.migrators.get(a.Move.ID); g != nil { // otherwise the process has exited already
		g.mu.Lock()
		defer g.mu.Unlock()
		g.standby.here, g.standby.fixedMs = here, cfg.FixedMs
	}
	return nil
}

// seedLasts is how long the memory of an instance is kept after the migrator of its standby has exited.
const seedLasts = time.Minute

// keepSeed keeps the memory of this host's instance for the guest's next standby, which follows a move or a failure of
// standby m. It must begin now, because the destination's QEMU exits by itself when its standby fails.
func (h *Host) keepSeed(m replicated.Move, epoch uint64) {
	g := h.migrators.get(m.ID)
	pid, err := h.pidOf(m.Guest, epoch)
	if g == nil || err != nil {
		return // the standby has already failed
	}
	release := h.Instances.Seeds.Hold(m.Guest, pid)
	h.tasks.Go(func(ctx context.Context) {
		defer release()
		select {
		case <-g.Done:
			clock.Pause(ctx, seedLasts)
		case <-ctx.Done():
		}
	})
}

// isStandby reports whether cfg configures a migrator for a standby.
func isStandby(cfg any) bool {
	src, _ := cfg.(migratorapi.SourceConfig)
	dst, _ := cfg.(migratorapi.DestinationConfig)
	return src.Standby || dst.Standby
}

func (h *Host) standbyFailed(ctx context.Context, m replicated.Move, err error) {
	h.Log.Warn("cannot keep a standby of the guest; the guest is not affected", "standby", m.ID, "error", err)
	h.Loop.Post(ctx, agent.MoveResult{Move: m.ID, Outcome: plan.Failed, Why: api.ErrorText(err)})
}

// standbyCheckInterval is how often a host checks that a standby is still usable.
const standbyCheckInterval = 2 * time.Second

// watchStandby ends standby m as soon as check returns an error. It returns when the standby has ended, or a move has
// taken it over.
func (h *Host) watchStandby(ctx context.Context, m replicated.Move, check func(context.Context) error) {
	waits := func() bool {
		_, listed := h.Loop.State().FindStandby(m.ID)
		return listed && h.migrators.get(m.ID) != nil
	}
	for clock.Tick(ctx, standbyCheckInterval) && waits() {
		if err := check(ctx); err != nil && waits() {
			h.AbortMove(ctx, agent.AbortMove{Move: m.ID, Why: api.ErrorText(err)})
		}
	}
}

// onStandbyEvent handles one event from the migrator g of standby m. Clients get no progress lines, because no
// move has begun.
func (h *Host) onStandbyEvent(
	ctx context.Context, g *migratorProcess, m replicated.Move, role string, e migratorapi.Event,
) {
	if role == destination || e.Unreachable != "" || e.FlashError != "" {
		h.onMigratorEvent(ctx, m, role, e)
	}
	r := e.Standby
	if r == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if r.Warm && !g.standby.wasWarm {
		g.standby.wasWarm = true
		h.Log.Info("the standby is warm", "standby", m.ID, "on", m.To)
	}
	g.standby.guest, g.standby.reportedAt = m.Guest, clock.Now()
	g.standby.report = api.StandbyReport{
		ID:            m.ID,
		Warm:          r.Warm,
		CopiedPercent: r.CopiedPercent,
		LagBytes:      r.LagBytes,
		LagMs:         r.LagMs,
		MoveMs:        r.MoveMs,
		LinkBytesPerS: r.LinkBytesPerS,
		CPUPercent:    r.CPUPercent,
	}
}

// Report adds the standbys that this host keeps current to its report.
func (h *Host) Report(r *api.HostReport) {
	for _, g := range h.migrators.all() {
		g.mu.Lock()
		s, moving := g.standby, g.supervised != nil
		g.mu.Unlock()
		if moving || s.reportedAt == 0 {
			continue
		}
		if r.Standbys == nil {
			r.Standbys = map[string]api.StandbyReport{}
		}
		s.report.AgeMs = (clock.Now() - s.reportedAt).Milliseconds()
		r.Standbys[s.guest] = s.report
	}
}

// standbyEnded reports the exit of the migrator g of standby m. The guest cannot have been handed over,
// because the destination has not confirmed a move, or the source has not sent the command for it.
func (h *Host) standbyEnded(ctx context.Context, g *migratorProcess, m replicated.Move, role string) {
	r := agent.MoveResult{Move: m.ID, Outcome: plan.Failed, Why: "it exited without reporting a result"}
	if g.Result != nil {
		r.Why = g.Result.Reason
	}
	h.migrators.remove(m.ID)
	h.expected.ended(m.ID)
	h.Loop.Post(ctx, r)
	h.Log.Info("the migration process of a standby has ended", "standby", m.ID, "side", role, "reason", r.Why)
	h.Instances.Observe(ctx)
}

// ConfirmDestination reports whether this host may submit the DestinationReady command of a move. If the move has taken
// a standby over, it first prepares the standby for the guest's arrival. The source starts only after that command, so
// the guest cannot arrive before.
func (h *Host) ConfirmDestination(ctx context.Context, id string) bool {
	m, known := h.Loop.State().FindMove(id)
	if !m.Standby {
		return known
	}
	g := h.migrators.get(id)
	if g == nil {
		return false // the process has just started or exited; the agent repeats the command if it is still needed
	}
	if g.supervision() != nil {
		return true
	}
	if err := h.Instances.DropQueuedFrames(m.Guest, m.Epoch); err != nil { // this also opens the standby's ports
		h.AbortMove(ctx, agent.AbortMove{Move: id, Why: fmt.Sprintf("cannot open the guest's ports: %v", err)})
		return false
	}
	g.supervise(func() *supervision { return h.newSupervision(ctx, m, destination) })
	return g.supervision() != nil
}

// moveFromStandby lets the source's migrator of a standby move the guest. Unlike RunMove, it does not check
// early whether the guest may stop, because the memory has been sent already.
func (h *Host) moveFromStandby(ctx context.Context, a agent.RunMove) {
	if started, beginning := h.beginning.Load(a.Move.ID); beginning {
		<-started.(chan struct{})
	}
	g := h.migrators.get(a.Move.ID)
	if g == nil {
		h.Loop.Post(ctx, agent.MoveResult{Move: a.Move.ID, Outcome: plan.Failed,
			Why: "the migration process of the standby has exited"})
		return
	}
	g.supervise(func() *supervision { return h.newSupervision(ctx, a.Move, source) })
	g.mu.Lock()
	here := g.standby.here
	g.mu.Unlock()
	g.Move(h.sourceConfig(a, here)) // if the migrator has died, followMigrator reports that
}
