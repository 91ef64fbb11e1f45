package instances

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// StandbyCheck returns a function that repeats those checks of StartIncoming whose result can change while standby m
// waits on this host. The function returns an error if the standby must end.
func (h *Host) StandbyCheck(m replicated.Move) func(context.Context) error {
	var accepted []bridge.Problem // the problems of the station bus that the source has too
	return func(ctx context.Context) error {
		if slices.Contains(h.outdated(), m.Guest) {
			return errors.New("the accelerator, bridges, devices or CPUs of host " + h.Self + " have changed")
		}
		bus, err := bridge.Inspect(h.Config.Host(h.Self).BusBridge)
		if err != nil { // as in capabilities, a move is not refused for that
			return nil
		}
		problems := bus.Problems()
		if len(problems) > 0 && !reflect.DeepEqual(problems, accepted) {
			ctx, cancel := context.WithTimeout(ctx, CapabilitiesTimeout)
			defer cancel()
			there, err := h.CapabilitiesOf(ctx, m.From)
			if err == nil {
				err = bridge.Refusal(there.Bridge, problems)
			}
			if err != nil {
				return err
			}
		}
		accepted = problems
		return nil
	}
}

// withoutStandbys returns the capabilities c as they would be if this host kept no standby and no seed. A move takes
// over the guest's own standby, and the cluster drops the standbys that are in its way.
func (h *Host) withoutStandbys(c Capabilities) Capabilities {
	s := h.Loop.State()
	c.FreeMiB += h.Seeds.MiB()
	for _, in := range h.Loop.Summary().Instances {
		if !s.IsStandby(in.Guest, in.Epoch) {
			continue
		}
		spec, _ := h.Hypervisor.Spec(in.Guest) // a removed guest has no standby
		c.FreeMiB += spec.NeedMiB() + spec.MoveMiB() + min(spec.DeltaCacheMiB, vm.StandbyCacheMiB)
		if _, reserved := c.FreeHugeMiB[spec.HugePages]; reserved {
			c.FreeHugeMiB[spec.HugePages] += spec.MemoryMiB
		}
	}
	return c
}

const roomPoll = 20 * time.Millisecond

// makeRoom waits until no standby holds what the guest's new instance needs. The command that starts a guest drops the
// standbys that are in its way, so their end coincides with the start. The cluster state does not know how much memory
// and how many huge pages are really free, so makeRoom ends the other standbys if either is short. It uses at most half
// of the time until notAfter; the start then fails or succeeds by itself.
func (h *Host) makeRoom(ctx context.Context, guest string, epoch uint64, notAfter time.Duration, incoming bool) {
	spec, _ := h.Hypervisor.Spec(guest) // the hypervisor rejects an unknown guest
	free := func() bool { return h.memoryIsFree(spec, incoming) }
	fitted := h.yieldSeeds(spec, incoming)
	ctx, cancel := context.WithTimeout(ctx, (notAfter-clock.Now())/2)
	defer cancel()
	dropped := func() bool { return hasDropped(h.Loop.State(), h.Self, h.Loop.Summary().Instances) }
	if !dropped() && (fitted || free() || !h.endStandbys(ctx, guest, epoch, "memory")) {
		return
	}
	ownCPUs := spec.OwnCPUs() > 0
	// The memory is free only once the standby's migrator has exited too.
	for (ownCPUs && dropped() || !free()) && clock.Pause(ctx, roomPoll) {
	}
}

// endStandbys ends the standbys of other guests on this host, because an instance lacks the named resource. It reports
// whether it has ended any. A standby displaces no other standby.
func (h *Host) endStandbys(ctx context.Context, guest string, epoch uint64, resource string) (ended bool) {
	s := h.Loop.State()
	for _, b := range s.Standbys {
		if b.To != h.Self || b.Guest == guest || s.IsStandby(guest, epoch) {
			continue
		}
		end := replicated.EndStandby{ID: b.ID, Reason: "guest " + guest + " needs the " + resource + " of host " + h.Self}
		if err := h.Submit(ctx, replicated.Command{EndStandby: &end}); err != nil {
			h.Log.Warn("cannot end a standby that is in the way of a guest", "standby", b.ID, "guest", guest, "error", err)
			continue
		}
		ended = true
	}
	return ended
}

// yieldSeeds frees the memory that is kept for later standbys, unless the guest fits beside it.
func (h *Host) yieldSeeds(s vm.Spec, incoming bool) (fitted bool) {
	if fitted = h.memoryIsFree(s, incoming); !fitted {
		h.Seeds.ReleaseAll()
	}
	return fitted
}

// hasDropped reports whether one of the instances on host self waits for a move that will not come.
func hasDropped(s replicated.State, self string, instances []agent.Observed) bool {
	return slices.ContainsFunc(instances, func(c agent.Observed) bool {
		return (c.Status == agent.Incoming || c.Status == agent.Unclear) && !s.IsStandby(c.Guest, c.Epoch) &&
			s.Guests[c.Guest].MayRun[self] != c.Epoch
	})
}

func (h *Host) memoryIsFree(s vm.Spec, incoming bool) bool {
	var here vm.Capabilities
	q, ok := h.Hypervisor.(*qemu.Runner)
	// Xen has no standbys, and waiting does not cure an error.
	return !ok || q.ProbeMemory(&here) != nil || fits(here, s, incoming)
}

// fits applies the rule that admits a move. It also counts the memory that a new standby has not allocated yet.
func fits(here vm.Capabilities, s vm.Spec, incoming bool) bool {
	if !incoming {
		here.FreeMiB += s.MoveMiB() // a start needs no migrator
	}
	return here.CheckRoom(s) == nil
}
