package instances

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/vm"
)

// CPUComparison is an alarm.Source that compares the CPU flags that each QEMU server would give a newly started
// guest. It warns operators of differences before the guest has to move.
type CPUComparison struct {
	host *Host

	mu       sync.Mutex
	differ   map[string]string // alarm text by guest; no entry if the guest has the same CPU everywhere
	compared time.Time
	of       *config.Snapshot // the configuration of the last comparison
}

// NewCPUComparison returns a CPUComparison that asks the servers through h.
func NewCPUComparison(h *Host) *CPUComparison { return &CPUComparison{host: h} }

// cpuCompareInterval is the interval between comparisons, because a server may come back with a different CPU.
const cpuCompareInterval = 10 * time.Minute

// Name implements alarm.Source.
func (c *CPUComparison) Name() string { return "CPU models" }

// Read implements alarm.Source. While a server is unreachable, it returns the previous result and retries on each call.
func (c *CPUComparison) Read(ctx context.Context) (list []api.Alarm, err error) {
	if s := c.host.Config.Current(); s != c.of || time.Since(c.compared) > cpuCompareInterval {
		if servers, err := c.ask(ctx); err == nil {
			specs := maps.Clone(c.host.Hypervisor.AllSpecs())
			maps.DeleteFunc(specs, func(name string, _ vm.Spec) bool {
				return c.host.Loop.State().Guests[name].Hypervisor != config.QEMUHypervisor
			})
			c.set(differingCPUs(specs, servers))
			c.compared, c.of = time.Now(), s
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.differ)) {
		list = append(list, api.NewAlarm(api.AlarmGuestCPUDiffers, api.Subject{Guest: name}, c.differ[name]))
	}
	return list, nil
}

func (c *CPUComparison) set(differ map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.differ = differ
}

// Of describes the moves of the guest that CPU differences prevent, or returns "".
func (c *CPUComparison) Of(guest string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.differ[guest]
}

// ask returns the CPU information of all QEMU servers. It fails if any server does not provide it.
func (c *CPUComparison) ask(ctx context.Context) (map[string]vm.CPUs, error) {
	servers := map[string]vm.CPUs{}
	for _, host := range c.host.Config.Current().Servers() {
		if h, known := c.host.Config.Current().Host(host); known && h.Hypervisor != config.QEMUHypervisor {
			continue
		}
		within, cancel := context.WithTimeout(ctx, CapabilitiesTimeout)
		a, err := c.host.CapabilitiesOf(within, host)
		cancel()
		if err == nil && a.CPUs.Problem != "" {
			err = errors.New(a.CPUs.Problem)
		}
		if err != nil {
			return nil, fmt.Errorf("host %s: %w", host, err)
		}
		servers[host] = a.CPUs
	}
	return servers, nil
}

// differingCPUs returns, for each affected guest, a message that lists the moves on which it would lose CPU flags.
func differingCPUs(specs map[string]vm.Spec, servers map[string]vm.CPUs) map[string]string {
	differ := map[string]string{}
	hosts := slices.Sorted(maps.Keys(servers))
	for name, spec := range specs {
		var pairs []string
		for _, from := range hosts {
			for _, to := range hosts {
				if lost := vm.Without(servers[from].Flags[spec.CPU], servers[to].Flags[spec.CPU]); len(lost) > 0 {
					pairs = append(pairs, fmt.Sprintf("from %s to %s (%s)", from, to, flagList(lost)))
				}
			}
		}
		if len(pairs) > 0 {
			differ[name] = fmt.Sprintf("guest %s with cpu %s cannot move %s, since it would lose CPU flags: %s",
				name, spec.CPU, strings.Join(pairs, ", nor "), CommonCPU(slices.Collect(maps.Values(servers))))
		}
	}
	return differ
}
