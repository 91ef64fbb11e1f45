package instances

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/vm"
)

// Fallbacks is the alarm.Source of the QEMU processes on a Host that were started without their own namespaces or
// without vhost-net. It inspects the processes, so it also finds those that a previous daemon started.
type Fallbacks struct{ Host *Host }

// Name implements alarm.Source.
func (Fallbacks) Name() string { return "guest processes" }

// Read implements alarm.Source.
func (f Fallbacks) Read(context.Context) (alarms []api.Alarm, _ error) {
	if f.Host.Config.Host(f.Host.Self).Hypervisor == config.XenHypervisor {
		return nil, nil
	}
	for guest, p := range f.Host.Processes() {
		spec, _ := f.Host.Hypervisor.Spec(guest)
		alarms = append(alarms, fallbacks(guest, spec, fmt.Sprint("/proc/", p.PID))...)
	}
	return alarms, nil
}

// fallbacks returns the alarms for the guest's process, whose folder in /proc is proc. A process that cannot be
// inspected, for example because it has just exited, has none.
func fallbacks(guest string, spec vm.Spec, proc string) (alarms []api.Alarm) {
	own, _ := os.Readlink("/proc/self/ns/uts")
	if its, err := os.Readlink(proc + "/ns/uts"); err == nil && its == own {
		alarms = append(alarms, api.NewAlarm(api.AlarmGuestNoNamespaces, api.Subject{Guest: guest},
			"the QEMU of guest "+guest+" runs in the host's namespaces; the daemon's log has the cause"))
	}
	files, _ := filepath.Glob(proc + "/fd/*")
	hasVhost := slices.ContainsFunc(files, func(file string) bool {
		target, _ := os.Readlink(file)
		return target == vm.VhostNet
	})
	if len(files) > 0 && !hasVhost && slices.ContainsFunc(spec.Ports, func(p vm.Port) bool { return p.Vhost }) {
		alarms = append(alarms, api.NewAlarm(api.AlarmGuestNoVhost, api.Subject{Guest: guest},
			"guest "+guest+" runs without vhost-net; the daemon's log has the cause"))
	}
	return alarms
}
