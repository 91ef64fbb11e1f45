package monitor

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/host/lan"
	"bumpless/appliance/vm"
	"bumpless/ha/plan"
)

// ticksPerSecond is the unit of the CPU times in /proc, regardless of the kernel's tick rate (proc(5)).
const ticksPerSecond = 100

// Load measures the CPU and network use of this host and its guests, for the leader's placement decisions.
type Load struct {
	config *config.Live
	host   string
	guests func() map[string]vm.GuestProcess
	report func(context.Context, plan.HostLoad)
}

// NewLoad returns the Load of the named host. guests returns the process and the tap of each running instance.
// report receives each sample.
func NewLoad(
	cfg *config.Live, host string, guests func() map[string]vm.GuestProcess,
	report func(context.Context, plan.HostLoad),
) *Load {
	return &Load{config: cfg, host: host, guests: guests, report: report}
}

// interval returns the time between two load samples. The leader gets about 30 samples before it may move a guest
// because of load.
func (l *Load) interval() time.Duration {
	return min(10*time.Second, time.Duration(l.config.Current().Automation.SustainedLoadS)*time.Second/30)
}

// Run measures until ctx ends.
func (l *Load) Run(ctx context.Context) error {
	var before usage
	for more := true; more; more = clock.Pause(ctx, l.interval()) {
		now, err := l.read(time.Now())
		if err == nil && !before.at.IsZero() { // without a report, the leader treats the load as unknown
			l.report(ctx, now.since(before))
		}
		before = now
	}
	return nil
}

// usage is a snapshot of the kernel's cumulative CPU and network counters.
type usage struct {
	at     time.Time
	cpus   int
	mbit   float64 // speed of the slowest link in Mbit/s; 0 if unknown
	ticks  uint64  // busy time of all CPUs
	bytes  uint64  // sent and received on all links
	guests map[string]guestUsage
}

type guestUsage struct {
	pid   int
	ticks uint64
	bytes uint64
}

func (u usage) since(before usage) plan.HostLoad {
	seconds := u.at.Sub(before.at).Seconds()
	load := func(ticks, ticksBefore, bytes, bytesBefore uint64) plan.Load {
		return plan.Load{
			CPUs:       rate(ticks, ticksBefore, seconds) / ticksPerSecond,
			MbitPerSec: rate(bytes, bytesBefore, seconds) * 8 / 1e6,
		}
	}
	h := plan.HostLoad{
		Capacity: plan.Load{CPUs: float64(u.cpus), MbitPerSec: u.mbit},
		All:      load(u.ticks, before.ticks, u.bytes, before.bytes),
		Guests:   map[string]plan.Load{},
	}
	for name, g := range u.guests {
		if was, there := before.guests[name]; there && was.pid == g.pid {
			h.Guests[name] = load(g.ticks, was.ticks, g.bytes, was.bytes)
		}
	}
	return h
}

// rate returns the increase of a counter per second, or 0 if the counter was reset.
func rate(now, before uint64, seconds float64) float64 {
	if now < before || seconds <= 0 {
		return 0
	}
	return float64(now-before) / seconds
}

func (l *Load) read(at time.Time) (usage, error) {
	u := usage{at: at, guests: map[string]guestUsage{}}
	stat, err := os.ReadFile(filepath.Join(l.config.Host(l.host).HealthFixture, "/proc/stat"))
	if err != nil {
		return usage{}, err
	}
	if u.ticks, u.cpus, err = busyTicks(stat); err != nil {
		return usage{}, err
	}
	for _, address := range l.config.Host(l.host).Addresses() {
		name := lan.Interface(address)
		u.bytes += l.transferred(name)
		if speed := float64(l.number(name, "speed")); speed > 0 && speed < math.MaxInt32 &&
			(u.mbit == 0 || speed < u.mbit) {
			u.mbit = speed
		}
	}
	for name, g := range l.guests() {
		stat, err := os.ReadFile(filepath.Join(l.config.Host(l.host).HealthFixture, "/proc", strconv.Itoa(g.PID),
			"stat"))
		if err != nil {
			continue // the process has exited
		}
		if ticks, err := processTicks(stat); err == nil {
			u.guests[name] = guestUsage{pid: g.PID, ticks: ticks, bytes: l.transferred(g.Tap)}
		}
	}
	return u, nil
}

// busyTicks returns the total busy time and the number of CPUs from /proc/stat. Its fields are user, nice, system,
// idle, iowait, irq, softirq and steal (proc(5)). Guest time is included in user.
func busyTicks(stat []byte) (ticks uint64, cpus int, err error) {
	for line := range bytes.Lines(stat) {
		fields := strings.Fields(string(line))
		switch {
		case len(fields) > 8 && fields[0] == "cpu":
			for i, f := range fields[1:9] {
				n, err := strconv.ParseUint(f, 10, 64)
				if err != nil {
					return 0, 0, fmt.Errorf("/proc/stat: field %d of the line cpu: %w", i+1, err)
				}
				if i != 3 && i != 4 {
					ticks += n
				}
			}
		case len(fields) > 0 && strings.HasPrefix(fields[0], "cpu"):
			cpus++
		}
	}
	if cpus == 0 {
		return 0, 0, fmt.Errorf("/proc/stat names no CPU")
	}
	return ticks, cpus, nil
}

// processTicks returns the sum of utime and stime, fields 14 and 15 of /proc/PID/stat. Field 2 is the program's
// name in parentheses, and may itself contain spaces and parentheses.
func processTicks(stat []byte) (uint64, error) {
	end := bytes.LastIndexByte(stat, ')')
	fields := strings.Fields(string(stat[end+1:]))
	if end < 0 || len(fields) < 13 {
		return 0, fmt.Errorf("/proc/PID/stat has %d fields after the name, want at least 13", len(fields))
	}
	user, err := strconv.ParseUint(fields[11], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("/proc/PID/stat: utime: %w", err)
	}
	system, err := strconv.ParseUint(fields[12], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("/proc/PID/stat: stime: %w", err)
	}
	return user + system, nil
}

// transferred returns the total bytes sent and received on the interface.
func (l *Load) transferred(iface string) uint64 {
	return uint64(max(0, l.number(iface, "statistics/rx_bytes")) + max(0, l.number(iface, "statistics/tx_bytes")))
}

// number returns a numeric sysfs attribute of the interface, or -1 if it is unavailable.
func (l *Load) number(iface, what string) int64 {
	if iface == "" {
		return -1
	}
	b, err := os.ReadFile(filepath.Join(l.config.Host(l.host).HealthFixture, "/sys/class/net", iface, what))
	if err != nil {
		return -1 // a link that is down has no speed
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
	if err != nil {
		return -1
	}
	return n
}
