package daemon

import (
	"context"
	"fmt"
	"sync"

	"bumpless/appliance/daemon/service"
	"bumpless/ha/agent"
)

// inFlight runs at most one job for each key at a time. It drops duplicates, because the agent repeats every action
// that is still needed.
type inFlight struct {
	mu    sync.Mutex
	keys  map[string]bool
	tasks service.Tasks
}

func (f *inFlight) run(key string, job func(context.Context)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.keys[key] {
		return
	}
	if f.keys == nil {
		f.keys = map[string]bool{}
	}
	f.keys[key] = true
	f.tasks.Go(func(ctx context.Context) {
		defer f.end(key)
		job(ctx)
	})
}

func (f *inFlight) end(key string) {
	f.mu.Lock()
	delete(f.keys, key)
	f.mu.Unlock()
}

// do executes one action of the agent. It must not block, because the agent loop also renews the lease.
func (d *Daemon) do(a agent.Action) {
	run := func(job func(context.Context)) { d.actions.run(a.Key(), job) }
	switch a := a.(type) {
	case agent.Permit:
		d.watchdog.Submit(a)
	case agent.AskLease:
		run(func(ctx context.Context) { d.cluster.AskLease(ctx, a) })
	case agent.GrantLease:
		d.cluster.Grant(a)
	case agent.RefuseLease:
		d.cluster.Refuse(a)
	case agent.StartGuest:
		run(func(ctx context.Context) { d.instances.StartGuest(ctx, a) })
	case agent.StartAlone:
		run(func(ctx context.Context) { d.instances.StartAlone(ctx, a) })
	case agent.StoreClaim:
		run(func(ctx context.Context) { d.claims.Store(ctx, a) })
	case agent.Probe:
		run(func(ctx context.Context) { d.claims.Probe(ctx, a) })
	case agent.KillGuest:
		run(func(ctx context.Context) { d.instances.KillGuest(ctx, a) })
	case agent.ShutDownGuest:
		run(func(ctx context.Context) { d.instances.ShutDownGuest(ctx, a) })
	case agent.ResumeSource:
		run(func(ctx context.Context) { d.instances.ResumeSource(ctx, a) })
	case agent.SetIsolation:
		run(func(ctx context.Context) { d.instances.SetIsolation(ctx, a) })
	case agent.PrepareIncoming:
		run(func(ctx context.Context) { d.moves.PrepareIncoming(ctx, a) })
	case agent.ExpectMove:
		run(func(ctx context.Context) { d.moves.ExpectMove(ctx, a) })
	case agent.RunMove:
		run(func(ctx context.Context) { d.moves.RunMove(ctx, a) })
	case agent.RunStandby:
		run(func(ctx context.Context) { d.moves.RunStandby(ctx, a) })
	case agent.AllowStop:
		d.moves.AllowStop(a)
	case agent.AbortMove:
		run(func(ctx context.Context) { d.moves.AbortMove(ctx, a) })
	case agent.Propose:
		run(func(ctx context.Context) {
			if r := a.Command.DestinationReady; r == nil || r.Standby || d.moves.ConfirmDestination(ctx, r.ID) {
				d.cluster.SubmitProposal(ctx, a)
			}
		})
	case agent.ReadPower:
		run(func(ctx context.Context) { d.fences.ReadPower(ctx, a) })
	case agent.Fence:
		run(func(ctx context.Context) { d.fences.Fence(ctx, a) })
	case agent.PowerDown:
		run(func(ctx context.Context) { d.fences.PowerDown(ctx, a) })
	case agent.SwitchOn:
		run(func(ctx context.Context) { d.fences.SwitchOn(ctx, a) })
	default:
		d.log.Error("bug: no executor for this action", "action", fmt.Sprintf("%T", a))
	}
}
