package instances

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
	"bumpless/ha/agent"
)

// filterInterval is how often the filters of the guests' ports are checked, and their counters are read.
const filterInterval = 2 * time.Second

// startInstance starts an instance, and has its ports filtered at once. It does not wait for the filters, because they
// must never delay a failover or make it fail. An operating system needs far longer to send its first frame.
func (h *Host) startInstance(ctx context.Context, guest string, epoch uint64, incoming bool) error {
	var err error
	if q, ok := h.Hypervisor.(*qemu.Runner); ok && incoming && h.Loop.State().IsStandby(guest, epoch) {
		err = q.StartStandby(ctx, guest, epoch)
	} else {
		err = h.Hypervisor.Start(ctx, guest, epoch, incoming)
	}
	select {
	case h.unfiltered <- agent.Observed{Guest: guest, Epoch: epoch}:
	default: // the next regular check finds the instance
	}
	return err
}

// FilterPorts limits the source addresses and the frame rates of the guests' ports, until ctx ends. It raises an alarm
// while a filter drops frames, or cannot be applied.
func (h *Host) FilterPorts(ctx context.Context, alarms *alarm.Registry) error {
	var filters bridge.Filters
	tick := time.NewTicker(filterInterval)
	defer tick.Stop()
	swept := -1 // the number of instances at the last sweep
	for instances := h.Loop.Summary().Instances; ; {
		var interfaces []net.Interface
		if len(instances) > 0 || swept != 0 {
			var err error
			if interfaces, err = net.Interfaces(); err != nil {
				return fmt.Errorf("list the guests' ports: %w", err)
			}
			_ = filters.Sweep(interfaces) // a filter without its tap has no effect
			swept = len(instances)
		}
		var list []api.Alarm
		for _, c := range instances {
			list = append(list, h.filter(&filters, c, interfaces)...)
		}
		alarms.Set("port filters", list...)
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			instances = h.Loop.Summary().Instances
		case c := <-h.unfiltered:
			instances = append(slices.Clone(h.Loop.Summary().Instances), c)
		}
	}
}

// filter applies the limits to each port of an instance, and returns the guest's alarms.
func (h *Host) filter(filters *bridge.Filters, c agent.Observed, interfaces []net.Interface) (alarms []api.Alarm) {
	spec, _ := h.Hypervisor.Spec(c.Guest) // a guest that was removed from the site keeps its filters
	// New limits apply even if other changes of the definition wait for a restart.
	if g, ok := h.Config.Current().Guest(c.Guest); ok && !spec.Alone {
		spec.SourceMACs, spec.MaxFramesPerS = g.SourceMACs, g.FrameLimit()
	}
	raise := func(id api.AlarmKind, format string, args ...any) {
		if !slices.ContainsFunc(alarms, func(a api.Alarm) bool { return a.Is(id) }) {
			alarms = append(alarms, api.NewAlarm(id, api.Subject{Guest: c.Guest}, fmt.Sprintf(format, args...)))
		}
	}
	for i, port := range spec.AllPorts() {
		name := h.Hypervisor.Tap(c.Guest, c.Epoch, i)
		at := slices.IndexFunc(interfaces, func(i net.Interface) bool { return i.Name == name })
		if at < 0 { // the instance has just ended, or Xen has not created its ports yet
			continue
		}
		dropped, err := filters.Apply(interfaces[at], limitsOf(spec))
		if err != nil {
			raise(api.AlarmGuestUnfiltered, "host %s cannot limit the frames of guest %s: %v", h.Self, c.Guest, err)
		}
		if dropped.Foreign > 0 {
			raise(api.AlarmGuestForeignSource, "guest %s sends frames from the addresses %v through its port %s, and "+
				"they are dropped; if these addresses are the guest's own, list them in source_macs",
				c.Guest, dropped.From, port.MAC)
		}
		if dropped.Excess > 0 {
			raise(api.AlarmGuestFrameRate, "guest %s sends more than %d frames per second through its port %s, and "+
				"the excess is dropped; if the guest needs that rate, raise max_frames_per_s",
				c.Guest, spec.MaxFramesPerS, port.MAC)
		}
	}
	return alarms
}

// limitsOf returns the limits of each of the guest's ports.
func limitsOf(s vm.Spec) bridge.Limits {
	g := config.Guest{SourceMACs: s.SourceMACs}
	for _, p := range s.Ports {
		g.Ports = append(g.Ports, config.Port{MAC: p.MAC})
	}
	return bridge.Limits{
		Sources:     g.Addresses(),
		AnySource:   slices.Contains(s.SourceMACs, config.AnySourceMAC),
		ForwardsHSR: len(s.Ports) > 1,
		FramesPerS:  s.MaxFramesPerS,
	}
}
