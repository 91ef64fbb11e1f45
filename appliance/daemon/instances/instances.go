package instances

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// Bounds of what a hypervisor is given; each is far above what was seen.
const (
	StartTimeout  = 30 * time.Second
	killTimeout   = 10 * time.Second
	resumeTimeout = 5 * time.Second
)

// lease returns the configured length of a lease.
func (h *Host) lease() time.Duration { return config.Ms(h.Config.Current().Timing.LeaseMs) }

// within such a bound, or three leases: a site has long ones where its hosts are slow.
func (h *Host) within(ctx context.Context, bound time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, max(bound, 3*h.lease()))
}

// StartGuest carries out agent.StartGuest.
func (h *Host) StartGuest(ctx context.Context, a agent.StartGuest) {
	err := h.start(ctx, a.Guest, a.Epoch, a.NotAfter, settingsOf(h.Config.Current(), h.Self), false)
	if err != nil {
		h.Log.Error("start guest", "guest", a.Guest, "epoch", a.Epoch, "error", err)
	} else {
		h.Log.Info("guest started", "guest", a.Guest, "epoch", a.Epoch)
	}
	h.failed.set(a.Guest, a.Epoch, err)
	h.Loop.Post(ctx, agent.GuestStarted{Guest: a.Guest, Epoch: a.Epoch, Err: errorText(err)})
	h.Observe(ctx)
}

// StartIncoming creates the copy that a move comes to. What this host cannot take is
// refused here, before anything is sent.
func (h *Host) StartIncoming(ctx context.Context, m replicated.Move, notAfter time.Duration) error {
	bounded, cancel := h.within(ctx, StartTimeout)
	defer cancel()
	settings := settingsOf(h.Config.Current(), h.Self)
	err := h.checkIncoming(bounded, m.Guest, m.From, settings.Accel)
	if err == nil {
		err = h.start(ctx, m.Guest, m.Epoch, notAfter, settings, true)
	}
	h.Loop.Post(ctx, agent.GuestStarted{Guest: m.Guest, Epoch: m.Epoch, Err: errorText(err)})
	if err == nil {
		h.Observe(ctx)
	}
	return err
}

// start creates a copy, unless another process of the guest exists here.
func (h *Host) start(ctx context.Context, guest string, epoch uint64, notAfter time.Duration, settings hostSettings, incoming bool) error {
	ctx, cancel := h.within(ctx, StartTimeout)
	defer cancel()
	copies, err := h.Hypervisor.Find()
	if err != nil {
		return err
	}
	for _, c := range copies {
		if c.Guest == guest {
			return fmt.Errorf("process %d of epoch %d still exists here", c.PID, c.Epoch)
		}
	}
	if said, err := h.Hypervisor.Kill(ctx, guest, epoch-1); err != nil { // only what dead copies left
		return err
	} else if said != "" {
		h.Log.Info("the last copy's QEMU had said", "guest", guest, "text", said)
	}
	if err := h.MayStart(ctx); err != nil {
		return err
	}
	if err := h.ReleaseDisks(guest); err != nil {
		return err
	}
	if !incoming {
		h.growDisks(ctx, guest)
	}
	if clock.Now() > notAfter {
		return errors.New("the lease ran out while it was prepared")
	}
	if !incoming {
		if err := h.restoreVariables(guest); err != nil {
			h.Log.Warn("the guest is started with the UEFI variables of its last stay here", "guest", guest, "error", err)
		}
	}
	defer h.keepSettings(guest, settings)()
	return h.Hypervisor.Start(ctx, guest, epoch, incoming)
}

// growDisks of a guest that was resized. Where that fails it is started with the disks that it has.
func (h *Host) growDisks(ctx context.Context, name string) {
	spec, _ := h.Hypervisor.Spec(name) // a guest that is not known has none
	for _, d := range spec.Disks {
		if err := vm.Grow(ctx, d, vm.ImageTool(h.Config.Current().QEMU.Binary)); err != nil {
			h.Log.Error("a disk is smaller than its size_mib, and its guest cannot be moved", "guest", name, "disk", d.Path, "error", err)
		}
	}
}

// KillGuest carries out agent.KillGuest.
func (h *Host) KillGuest(ctx context.Context, a agent.KillGuest) {
	bounded, cancel := h.within(ctx, killTimeout)
	defer cancel()
	_, err := h.Hypervisor.Kill(bounded, a.Guest, a.Epoch)
	h.Log.Info("kill guest", "guest", a.Guest, "epoch", a.Epoch, "reason", a.Why)
	if err != nil {
		h.Log.Error("kill guest", "guest", a.Guest, "error", err)
	}
	h.Observe(ctx)
}

// ShutDownGuest carries out agent.ShutDownGuest.
func (h *Host) ShutDownGuest(ctx context.Context, a agent.ShutDownGuest) {
	ctx, cancel := h.within(ctx, killTimeout)
	defer cancel()
	h.Log.Info("ask the guest to shut down", "guest", a.Guest, "epoch", a.Epoch)
	if err := h.Hypervisor.ShutDown(ctx, a.Guest, a.Epoch); err != nil {
		h.Log.Warn("the guest is killed when its time to shut down is over", "guest", a.Guest, "error", err)
	}
}

// PauseGuest carries out agent.PauseGuest.
func (h *Host) PauseGuest(ctx context.Context, a agent.PauseGuest) {
	bounded, cancel := context.WithTimeout(ctx, a.NotAfter-clock.Now())
	defer cancel()
	h.Log.Info("pause the guest", "guest", a.Guest, "epoch", a.Epoch)
	if err := h.Hypervisor.Pause(bounded, a.Guest, a.Epoch); err != nil {
		h.Log.Error("pause the guest", "guest", a.Guest, "error", err)
	}
	h.Observe(ctx)
}

// ResumeSource continues a guest whose move has failed, or whose pause is lifted.
func (h *Host) ResumeSource(ctx context.Context, a agent.ResumeSource) {
	if a.Move == "" {
		h.dropMissedFrames(a.Guest, a.Epoch)
	}
	// Every attempt within: afterwards the copy may be on its way to another
	// host again, and `cont` would restart a source that has committed.
	left := min(resumeTimeout, a.NotAfter-clock.Now())
	if left <= 0 {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	err := h.Hypervisor.Continue(bounded, a.Guest, a.Epoch)
	h.Log.Info("continue the guest", "guest", a.Guest, "epoch", a.Epoch, "move", a.Move)
	if err != nil {
		h.Log.Error("continue the guest", "guest", a.Guest, "error", err)
	}
	h.Observe(ctx)
}

// dropMissedFrames of a guest that was paused. It would take them for new ones, and might trip on a
// fault that is long over. Xen's ports are no taps: they drop what has waited for 10 s.
func (h *Host) dropMissedFrames(name string, epoch uint64) {
	if h.Config.Host(h.Self).Hypervisor == config.XenHypervisor {
		return
	}
	spec, _ := h.Hypervisor.Spec(name) // a guest that is not known has no ports
	for i := range spec.Ports {
		if err := bridge.DropQueued(h.Hypervisor.Tap(name, epoch, i)); err != nil {
			h.Log.Warn("the guest may get frames of the time of its pause", "guest", name, "error", err)
		}
	}
}

// MarkIsolation notes whether a copy may run on without a lease.
func (h *Host) MarkIsolation(ctx context.Context, a agent.MarkIsolation) {
	if err := h.Hypervisor.MarkIsolation(a.Guest, a.Epoch, a.Run); err != nil {
		h.Log.Error("mark the guest", "error", err)
	}
	h.Loop.Post(ctx, agent.IsolationMarked{Guest: a.Guest})
	h.Observe(ctx)
}

// Observe looks at the processes once and tells the agent.
func (h *Host) Observe(ctx context.Context) {
	h.observing.Lock()
	defer h.observing.Unlock()
	asked := clock.Now()
	bounded, cancel := context.WithTimeout(ctx, h.lease())
	defer cancel()
	copies, err := h.look(bounded)
	if err != nil {
		h.Log.Error("look for guests", "error", err)
		return
	}
	h.releaseSettings(asked, copies)
	h.Loop.Post(ctx, agent.GuestsObserved{Asked: asked, Copies: copies})
}

// ObserveRegularly until the daemon ends.
func (h *Host) ObserveRegularly(ctx context.Context) {
	for {
		next := time.After(h.lease() / 8)
		h.Observe(ctx)
		select {
		case <-ctx.Done():
			return
		case <-next:
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

var statuses = map[vm.State]agent.Status{
	vm.Running: agent.Running, vm.Paused: agent.Paused, vm.Incoming: agent.Incoming, vm.Unclear: agent.Unclear,
}

// look lists every live copy, found by looking at processes.
func (h *Host) look(ctx context.Context) ([]agent.Observed, error) {
	copies, err := h.Hypervisor.Find()
	if err != nil {
		return nil, err
	}
	list := make([]agent.Observed, len(copies))
	var wait sync.WaitGroup
	for i, c := range copies {
		wait.Go(func() {
			list[i] = agent.Observed{Guest: c.Guest, Epoch: c.Epoch, PID: c.PID, Status: statuses[h.Hypervisor.Look(ctx, c)], RunsIsolated: c.RunsIsolated}
		})
	}
	wait.Wait()
	return list, nil
}

// Alive names the guests of which a process lives here.
func Alive(h vm.Hypervisor) (list []string, err error) {
	copies, err := h.Find()
	for _, c := range copies {
		list = append(list, c.Guest)
	}
	return list, err
}
