package moves

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"

	"bumpless/appliance/config"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// askBeforeStop runs the site's own check, looks at the guest's partners, then asks the agent. The
// check comes first, since it may take long; the lease must be looked at last.
func (h *Host) askBeforeStop(ctx context.Context, m replicated.Move) {
	err := h.beforeStop(ctx, m)
	passes := false
	if err == nil {
		err = h.MayStop(ctx, m)
		passes = err != nil
	}
	if err != nil {
		h.Log.Warn("the stop was not allowed", "move", m.ID, "error", err)
		if g := h.gateways.get(m.ID); g != nil {
			g.notNow.Store(passes)
			g.Refuse(err.Error()) // one that died is reported by its end
		}
		return
	}
	h.Loop.Post(ctx, agent.MoveAsksToStop{Move: m.ID})
}

// notNow is how a move ends that a partner or an event is in the way of. An automatic one is
// tried again after a pause, as one that failed: a refused one would wait until an order, a
// host or a guest changes.
func notNow(m replicated.Move) replicated.Outcome {
	if m.By.Role == replicated.RoleHost {
		return replicated.Failed
	}
	return replicated.Refused
}

func (h *Host) beforeStop(ctx context.Context, m replicated.Move) error {
	program := h.Config.Current().Move.BeforeStop
	if program == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, config.Ms(h.Config.Current().Move.BeforeStopMs))
	defer cancel()
	out, err := exec.CommandContext(ctx, program, m.Guest, m.From, m.To).CombinedOutput()
	if ctx.Err() != nil {
		return fmt.Errorf("move.before_stop: it did not end within %d ms (move.before_stop_ms)", h.Config.Current().Move.BeforeStopMs)
	}
	if err != nil {
		return fmt.Errorf("move.before_stop: %w: %.200s", err, bytes.TrimSpace(out))
	}
	return nil
}
