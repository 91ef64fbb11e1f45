package instances

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/holder"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// Timeouts of hypervisor operations. Each is far above the longest duration observed.
const (
	startTimeout  = 30 * time.Second
	killTimeout   = 10 * time.Second
	resumeTimeout = 5 * time.Second
)

// The time that the kernel may take to allocate and to free one GiB of a guest's memory. 2.7 s and 0.25 s were
// measured.
const (
	allocatePerGiB = 5 * time.Second
	freePerGiB     = time.Second
)

// forMemory returns perGiB for each GiB of the guest's memory.
func (h *Host) forMemory(guest string, perGiB time.Duration) time.Duration {
	spec, _ := h.Hypervisor.Spec(guest) // an unknown guest gets no extra time
	return perGiB / 1024 * time.Duration(spec.MemoryMiB)
}

// lease returns the configured length of a lease.
func (h *Host) lease() time.Duration { return config.Ms(h.Config.Current().Timing.LeaseMs) }

// within returns a context that expires after bound or three leases, whichever is longer. Slow sites use long leases.
func (h *Host) within(ctx context.Context, bound time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, max(bound, 3*h.lease()))
}

// StartGuest carries out agent.StartGuest.
func (h *Host) StartGuest(ctx context.Context, a agent.StartGuest) {
	h.makeRoom(ctx, a.Guest, a.Epoch, a.NotAfter, false)
	err := h.start(ctx, a.Guest, a.Epoch, a.NotAfter, settingsOf(h.Config.Current(), h.Self), false)
	if err != nil {
		h.Log.Error("cannot start the guest", "guest", a.Guest, "epoch", a.Epoch, "error", err)
	} else {
		h.Log.Info("guest started", "guest", a.Guest, "epoch", a.Epoch)
	}
	h.failed.set(a.Guest, a.Epoch, err)
	started := agent.GuestStarted{Guest: a.Guest, Epoch: a.Epoch, Err: errorText(err)}
	started.NeverRan = err != nil && !errors.As(err, new(vm.MayHaveRun))
	errors.As(err, &started.DiskFault)
	h.Loop.Post(ctx, started)
	h.Observe(ctx)
}

// StartAlone carries out agent.StartAlone.
func (h *Host) StartAlone(ctx context.Context, a agent.StartAlone) {
	c := a.Claim
	spec, _ := h.Hypervisor.Spec(c.Guest) // the hypervisor rejects an unknown guest
	h.yieldSeeds(spec, false)
	err := h.startAlone(ctx, c, a.NotAfter)
	if err != nil {
		h.Log.Error("cannot start the guest without a quorum", "guest", c.Guest, "epoch", c.Epoch, "error", err)
	} else {
		h.Log.Warn("guest started without a quorum", "guest", c.Guest, "epoch", c.Epoch, "policy", c.Policy)
	}
	h.failed.set(c.Guest, c.Epoch, err)
	h.Loop.Post(ctx, agent.GuestStarted{Guest: c.Guest, Epoch: c.Epoch, Err: errorText(err)})
	h.Observe(ctx)
}

// startAlone starts an instance without a quorum. It uses the disks and the firmware state that the guest's previous
// instance left on this host.
func (h *Host) startAlone(ctx context.Context, c agent.Claim, notAfter time.Duration) error {
	ctx, cancel := h.within(ctx, startTimeout+h.forMemory(c.Guest, allocatePerGiB))
	defer cancel()
	if err := h.cleanUp(ctx, c.Guest, c.Epoch); err != nil {
		return err
	}
	settings := settingsOf(h.Config.Current(), h.Self)
	settings.Claimed = c.Definition
	defer h.keepSettings(c.Guest, settings)()
	spec, known := h.Hypervisor.Spec(c.Guest)
	if !known {
		return vm.ErrUnknownGuest
	}
	done, err := h.OpenDisks(ctx, spec, &c, false)
	if err != nil {
		return err
	}
	defer done()
	if len(spec.FirmwareFiles()) > 0 {
		defer h.Firmware.PrepareAlone(ctx, c)()
	}
	if clock.Now() > notAfter {
		return errors.New("the start took too long to prepare")
	}
	return h.startInstance(ctx, c.Guest, c.Epoch, false)
}

// StartIncoming starts the destination instance of a move. It refuses an incompatible guest before any memory is sent.
// It returns this host's capabilities, in which the guest's memory counts as promised.
func (h *Host) StartIncoming(ctx context.Context, m replicated.Move, notAfter time.Duration) (vm.Capabilities, error) {
	bounded, cancel := h.within(ctx, startTimeout)
	defer cancel()
	h.makeRoom(bounded, m.Guest, m.Epoch, notAfter, true)
	settings := settingsOf(h.Config.Current(), h.Self)
	here, err := h.capabilities(bounded)
	if err == nil {
		err = h.checkIncoming(bounded, here, m.Guest, m.From, settings.Accel)
	}
	if err == nil {
		err = h.start(ctx, m.Guest, m.Epoch, notAfter, settings, true)
	}
	h.Loop.Post(ctx, agent.GuestStarted{Guest: m.Guest, Epoch: m.Epoch, Err: errorText(err)})
	if err == nil {
		h.Observe(ctx)
	}
	spec, _ := h.Hypervisor.Spec(m.Guest) // checkIncoming has refused an unknown guest
	here.PromisedMiB += spec.NeedMiB()
	return here.Capabilities, err
}

// start starts an instance of the guest. It fails if the guest already has a process on this host.
func (h *Host) start(
	ctx context.Context, guest string, epoch uint64, notAfter time.Duration, settings hostSettings, incoming bool,
) error {
	ctx, cancel := h.within(ctx, startTimeout+h.forMemory(guest, allocatePerGiB))
	defer cancel()
	if err := h.cleanUp(ctx, guest, epoch-1); err != nil {
		return err
	}
	if err := h.MayStart(ctx); err != nil {
		return err
	}
	spec, known := h.Hypervisor.Spec(guest)
	if !known {
		return vm.ErrUnknownGuest
	}
	done, err := h.OpenDisks(ctx, spec, nil, incoming)
	if err != nil {
		return err
	}
	defer done()
	if !incoming {
		h.growDisks(ctx, spec)
	}
	if len(spec.FirmwareFiles()) > 0 {
		done, err := h.Firmware.Prepare(ctx, guest, epoch, incoming)
		defer done()
		if err != nil {
			return err
		}
	}
	// Take the start lock before checking the time. If the watchdog process finds the lock free after the lease has
	// expired, it then knows that any later start fails the check below.
	unlock, err := h.Hypervisor.LockStart(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if clock.Now() > notAfter {
		return errors.New("the host lost contact with the leader while the start was being prepared")
	}
	defer h.keepSettings(guest, settings)()
	err = h.startInstance(ctx, guest, epoch, incoming)
	if errors.Is(err, vm.ErrCPUsTaken) { // on isolated CPUs, each vCPU of a standby takes a CPU even if it is shared
		h.endStandbys(ctx, guest, epoch, "CPUs") // for the next attempt
	}
	return err
}

// cleanUp removes what the guest's dead instances up to the given epoch have left. It fails if the guest still has a
// process on this host.
func (h *Host) cleanUp(ctx context.Context, guest string, upTo uint64) error {
	existing, err := h.Hypervisor.Find()
	if err != nil {
		return err
	}
	for _, c := range existing {
		if c.Guest == guest {
			return fmt.Errorf("an instance of the guest still exists on this host (process %d, epoch %d)", c.PID,
				c.Epoch)
		}
	}
	if output, err := h.Hypervisor.Kill(ctx, guest, upTo); err != nil {
		return err
	} else if output != "" {
		h.Log.Info("QEMU output of the previous instance", "guest", guest, "text", output)
	}
	return nil
}

// growDisks enlarges the disks of a resized guest. If that fails, the guest starts with its existing disk sizes.
func (h *Host) growDisks(ctx context.Context, spec vm.Spec) {
	for _, d := range spec.Disks {
		if err := vm.Grow(ctx, d, vm.ImageTool(h.Config.Current().QEMU.Binary)); err != nil {
			h.Log.Error("cannot grow a disk to its size_mib; its guest cannot be moved until that is fixed", "guest",
				spec.Name, "disk", d.Path, "error", err)
		}
	}
}

// KillGuest carries out agent.KillGuest.
func (h *Host) KillGuest(ctx context.Context, a agent.KillGuest) {
	bounded, cancel := h.within(ctx, killTimeout+h.forMemory(a.Guest, freePerGiB))
	defer cancel()
	_, err := h.Hypervisor.Kill(bounded, a.Guest, a.Epoch)
	h.Log.Info("kill guest", "guest", a.Guest, "epoch", a.Epoch, "reason", a.Why)
	if err != nil {
		h.Log.Error("cannot kill the guest", "guest", a.Guest, "error", err)
	}
	h.Observe(ctx)
}

// ShutDownGuest carries out agent.ShutDownGuest.
func (h *Host) ShutDownGuest(ctx context.Context, a agent.ShutDownGuest) {
	ctx, cancel := h.within(ctx, killTimeout)
	defer cancel()
	h.Log.Info("asking the guest to shut down", "guest", a.Guest, "epoch", a.Epoch)
	if err := h.Hypervisor.ShutDown(ctx, a.Guest, a.Epoch); err != nil {
		h.Log.Warn("cannot ask the guest to shut down; it will be killed after the grace period", "guest", a.Guest,
			"error", err)
	}
}

// ResumeSource resumes a guest after a failed move.
func (h *Host) ResumeSource(ctx context.Context, a agent.ResumeSource) {
	// Every attempt to resume must end before NotAfter. After that, another move may have handed the guest to its
	// destination, and QEMU's `cont` command would make it run on both hosts.
	left := min(resumeTimeout, a.NotAfter-clock.Now())
	if left <= 0 {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	err := h.Hypervisor.Continue(bounded, a.Guest, a.Epoch)
	h.Log.Info("continue the guest", "guest", a.Guest, "epoch", a.Epoch, "move", a.Move)
	if err != nil {
		h.Log.Error("cannot resume the guest", "guest", a.Guest, "error", err)
	}
	h.Observe(ctx)
}

// DropQueuedFrames discards the frames that are queued for an instance that is not running. The guest would treat them
// as new and might trip on a fault that is long over. Xen's ports are not taps, and drop frames after 10 s by
// themselves.
func (h *Host) DropQueuedFrames(name string, epoch uint64) (err error) {
	if h.Config.Host(h.Self).Hypervisor == config.XenHypervisor {
		return nil
	}
	spec, _ := h.Hypervisor.Spec(name) // an unknown guest has no ports
	for i := range spec.Ports {
		err = errors.Join(err, bridge.DropQueued(h.Hypervisor.Tap(name, epoch, i)))
	}
	return err
}

// SetIsolation records whether an instance may keep running without a lease.
func (h *Host) SetIsolation(ctx context.Context, a agent.SetIsolation) {
	if err := h.Hypervisor.SetIsolation(a.Guest, a.Epoch, a.Run); err != nil {
		h.Log.Error("cannot record whether the guest may run without a lease", "error", err)
	}
	h.Loop.Post(ctx, agent.IsolationSet{Guest: a.Guest})
	h.Observe(ctx)
}

// Observe lists the local instances once and posts the result to the agent.
func (h *Host) Observe(ctx context.Context) {
	h.observing.Lock()
	defer h.observing.Unlock()
	asked := clock.Now()
	bounded, cancel := context.WithTimeout(ctx, h.lease())
	defer cancel()
	existing, err := h.listInstances(bounded)
	if err != nil {
		h.Log.Error("cannot list the guest instances on this host", "error", err)
		return
	}
	h.releaseSettings(asked, existing)
	killed, err := holder.TakeKills(h.Config.Current().RunDir)
	if err != nil {
		h.Log.Warn("cannot read which guests the watchdog holder has killed", "error", err)
	}
	h.Loop.Post(ctx,
		agent.GuestsObserved{Asked: asked, Instances: existing, Unsaved: h.Firmware.Unsaved(), Killed: killed})
}

// ObserveRegularly calls Observe eight times per lease until ctx ends.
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
	vm.Panicked: agent.Panicked,
}

// listInstances returns the state of every instance that has a live process on this host.
func (h *Host) listInstances(ctx context.Context) ([]agent.Observed, error) {
	existing, err := h.Hypervisor.Find()
	if err != nil {
		return nil, err
	}
	list := make([]agent.Observed, len(existing))
	var wait sync.WaitGroup
	for i, c := range existing {
		wait.Go(func() {
			list[i] = agent.Observed{
				Guest:        c.Guest,
				Epoch:        c.Epoch,
				PID:          c.PID,
				Status:       statuses[h.Hypervisor.State(ctx, c)],
				RunsIsolated: c.RunsIsolated,
				StartedAlone: c.StartedAlone,
			}
		})
	}
	wait.Wait()
	return list, nil
}

// Alive returns the names of the guests that have a live process on this host.
func Alive(h vm.Hypervisor) (list []string, err error) {
	existing, err := h.Find()
	for _, c := range existing {
		list = append(list, c.Guest)
	}
	return list, err
}
