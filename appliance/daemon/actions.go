package daemon

import (
	"fmt"
	"sync"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/watchdog"
)

// inFlight runs at most one job for each key at a time; a second one is
// dropped, since the agent repeats what is still wanted.
type inFlight struct {
	mu   sync.Mutex
	keys map[string]bool
	wait sync.WaitGroup
}

func (f *inFlight) run(key string, job func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.keys[key] {
		return
	}
	if f.keys == nil {
		f.keys = map[string]bool{}
	}
	f.keys[key] = true
	f.wait.Add(1)
	go func() {
		defer f.wait.Done()
		defer f.end(key)
		job()
	}()
}

func (f *inFlight) end(key string) {
	f.mu.Lock()
	delete(f.keys, key)
	f.mu.Unlock()
}

// do carries out one action. Nothing here may block: the loop is what pets the
// watchdog.
func (n *Node) do(a agent.Action) {
	run := func(job func()) { n.jobs.run(a.Key(), job) }
	switch a := a.(type) {
	case agent.PetWatchdog:
		n.watchdog.Order(watchdog.Order{Pet: true, NotAfter: a.NotAfter, At: clock.Now()})
	case agent.WithholdWatchdog:
		n.watchdog.Order(watchdog.Order{Why: a.Why, At: clock.Now()})
	case agent.AskLease:
		run(func() { n.cluster.AskLease(a) })
	case agent.GrantLease:
		n.cluster.Grant(a)
	case agent.RefuseLease:
		n.cluster.Refuse(a)
	case agent.StartGuest:
		run(func() { n.copies.StartGuest(a) })
	case agent.KillGuest:
		run(func() { n.copies.KillGuest(a) })
	case agent.ShutDownGuest:
		run(func() { n.copies.ShutDownGuest(a) })
	case agent.PauseGuest:
		run(func() { n.copies.PauseGuest(a) })
	case agent.ResumeSource:
		run(func() { n.copies.ResumeSource(a) })
	case agent.MarkIsolation:
		run(func() { n.copies.MarkIsolation(a) })
	case agent.PrepareIncoming:
		run(func() { n.moves.PrepareIncoming(a) })
	case agent.ExpectMove:
		run(func() { n.moves.ExpectMove(a) })
	case agent.RunMove:
		run(func() { n.moves.RunMove(a) })
	case agent.AllowStop:
		n.moves.AllowStop(a)
	case agent.AbortMove:
		run(func() { n.moves.AbortMove(a) })
	case agent.Propose:
		run(func() { n.cluster.CarryProposal(a) })
	case agent.ReadPower:
		run(func() { n.fences.ReadPower(a) })
	case agent.Fence:
		run(func() { n.fences.Fence(a) })
	case agent.PowerDown:
		run(func() { n.fences.PowerDown(a) })
	case agent.SwitchOn:
		run(func() { n.fences.SwitchOn(a) })
	default:
		n.log.Error("an action without an executor: this is a bug", "action", fmt.Sprintf("%T", a))
	}
}
