package fencing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/ha/agent"
	"bumpless/watchdog/fence"
)

// FencesDeps are the dependencies of a Fences.
type FencesDeps struct {
	Log    *slog.Logger
	Loop   *loop.Loop
	Config *config.Live
	Self   string // this host
	Alarms *alarm.Registry
	// Reachable reports whether the host's daemon responds right now.
	Reachable func(ctx context.Context, host string) bool
	// Identify asks the host's daemon for the identity of its machine.
	Identify func(ctx context.Context, host string) (api.MachineIdentity, error)
	// Survey asks the site for signs of life of the host.
	Survey func(ctx context.Context, host string) agent.Survey
	// Leader returns the Raft leader that this host knows, or "".
	Leader func() string
	// Confirm checks with a quorum that this host is still the leader.
	Confirm func(context.Context) (uint64, error)
	Term    func() uint64 // the term in which this host leads, or 0
	// Members returns the host's voting member IDs in the Raft cluster.
	Members func(host string) []string
	// SleepAt asks an idle host to switch itself off.
	SleepAt func(ctx context.Context, host string) error
}

// Fences controls the fence devices, which read and switch the power of the hosts.
type Fences struct {
	FencesDeps

	mu       sync.Mutex
	snapshot *config.Snapshot        // the configuration from which the devices in the field opened were created
	opened   map[string]*fenceDevice // by host; replaced, never modified
}

// NewFences returns a Fences. It panics if a dependency is missing.
func NewFences(d FencesDeps) *Fences { return &Fences{FencesDeps: service.Require(d)} }

// fenceDevice is the device that switches one host's power, such as a BMC. It also holds what this host has learned
// about the device.
type fenceDevice struct {
	host   config.Host
	device fence.Device

	mu     sync.Mutex
	trust  trust
	usable atomic.Bool // the result of the latest poll

	saving  sync.Mutex // serialises changes of trust, and guards unsaved
	unsaved bool       // the last attempt to save trust has failed
}

// Timeouts of one operation on a fence device. An operation makes several calls, each with its own retries.
const (
	readPowerTimeout = 4 * time.Second
	fenceTimeout     = 15 * time.Second
)

// Polling intervals of a fence device, so that operators learn of a broken device before it is needed. An unusable
// device is polled often. A usable one is polled just often enough to keep its session open.
const (
	fastPollInterval = 5 * time.Second
	pollInterval     = time.Minute
)

// maxSessions is the maximum number of login sessions that the hosts keep open on one fence device. Many BMCs allow
// four sessions, and one must stay free for operators and sensors. In a site with more hosts, only the Raft leader
// keeps a session open.
const maxSessions = 3

// devices returns the fence devices of the current configuration, by host. A device whose settings have changed must be
// verified again: its readings are not trusted until it has read "on" while its host answered. A device that cannot be
// opened is left out, so its host's guests fail over only after the full failover delay.
func (fs *Fences) devices() map[string]*fenceDevice {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	s := fs.Config.Current()
	if s == fs.snapshot {
		return fs.opened
	}
	opened := map[string]*fenceDevice{}
	var unusable []api.Alarm
	for _, h := range s.Hosts {
		if d := fs.opened[h.Name]; d != nil && d.host.Fence == h.Fence {
			opened[h.Name] = d
			continue
		}
		if h.Fence.Kind == "" {
			continue
		}
		d, err := Open(s.Site, h)
		if err != nil {
			unusable = append(unusable, api.NewAlarm(api.AlarmFenceUnusable, api.Subject{Host: h.Name},
				api.ErrorText(err)))
			continue
		}
		opened[h.Name] = &fenceDevice{host: h, device: d, trust: fs.loadTrust(s.StateDir, h)}
	}
	fs.Alarms.Set("fence settings", unusable...)
	fs.snapshot, fs.opened = s, opened
	return opened
}

// Any reports whether any host has a fence device, which switches that host's power.
func (fs *Fences) Any() bool { return len(fs.devices()) > 0 }

// Run polls the fence devices until ctx ends. It first asks the agent to switch on the hosts that a previous run of the
// daemon has left switched off.
func (fs *Fences) Run(ctx context.Context) error {
	fs.restore(ctx)
	devices := func() []*fenceDevice { return slices.Collect(maps.Values(fs.devices())) }
	service.ForEach(ctx, time.Second, devices, func(ctx context.Context, d *fenceDevice) {
		fs.poll(ctx, d)
		fs.Alarms.Set("fence of " + d.host.Name)
	})
	return nil
}

// read returns the host's power state as the fence device reports it, and whether a reading of "off" can be trusted as
// proof that the host is off.
func (d *fenceDevice) read(ctx context.Context) api.Fence {
	ctx, cancel := context.WithTimeout(ctx, readPowerTimeout)
	defer cancel()
	began := time.Now()
	power, err := d.device.Power(ctx)
	f := api.Fence{
		Host:   d.host.Name,
		Kind:   d.host.Fence.Kind,
		Power:  string(power),
		TookMs: float64(time.Since(began).Microseconds()) / 1000,
	}
	if err != nil {
		f.Reason = strings.ReplaceAll(api.ErrorText(err), "\n", "; ")
		return f
	}
	return d.evaluate(f)
}

// evaluate completes a successful reading with what is known about the device.
func (d *fenceDevice) evaluate(f api.Fence) api.Fence {
	t := d.trusted()
	f.Reason, f.Usable, f.Matched = t.flaw(), t.flaw() == "", t.matched()
	return f
}

// poll polls a fence device until ctx ends, and raises an alarm while the device is unusable.
func (fs *Fences) poll(ctx context.Context, d *fenceDevice) {
	defer d.device.Close()
	for ctx.Err() == nil {
		f := d.read(ctx)
		if power := fence.Power(f.Power); fs.verify(ctx, d, power) && power != fence.Unknown {
			f = d.evaluate(f)
		}
		d.usable.Store(f.Usable)
		fs.setAlarm(ctx, f, d.trusted().foreign())
		if len(fs.Config.Current().Hosts) > maxSessions && fs.Term() == 0 {
			d.device.Close()
		}
		fs.pause(ctx, d, f.Usable)
	}
}

// Usable reports whether the host has a fence device that was usable when it was last polled. It does no I/O.
func (fs *Fences) Usable(host string) bool {
	d, ok := fs.devices()[host]
	return ok && d.usable.Load()
}

// pause waits until the next poll of the fence device. The wait is short while it is not yet verified that the device
// controls its host, for example after the host was switched off.
func (fs *Fences) pause(ctx context.Context, d *fenceDevice, usable bool) {
	for waited := time.Duration(0); ctx.Err() == nil && waited < pollInterval; waited += fastPollInterval {
		select {
		case <-time.After(fastPollInterval):
		case <-ctx.Done():
		}
		if !usable || !d.verified() {
			return
		}
	}
}

func (fs *Fences) setAlarm(ctx context.Context, f api.Fence, foreign bool) {
	source, subject := "fence of "+f.Host, api.Subject{Host: f.Host}
	switch {
	case ctx.Err() != nil:
	case f.Usable:
		fs.Alarms.Set(source)
	case foreign:
		fs.Alarms.Set(source, api.NewAlarm(api.AlarmFenceDisagrees, subject,
			fmt.Sprintf("the fence device of host %s reports the UUID or serial number of another machine. "+
				"Until this is fixed, the guests of %s fail over only after the failover delay. "+
				"Correct the device's address", f.Host, f.Host)))
	case f.Power == string(fence.Off):
		fs.Alarms.Set(source, api.NewAlarm(api.AlarmFenceDisagrees, subject,
			fmt.Sprintf("the fence device of host %s reads \"off\" while the host answers, or has never read \"on\". "+
				"Until this is fixed, the guests of %s fail over only after the failover delay. "+
				"Check whether the device's address belongs to another machine", f.Host, f.Host)))
	default:
		fs.Alarms.Set(source, api.NewAlarm(api.AlarmFenceUnusable, subject,
			fmt.Sprintf("the fence device of host %s cannot be used: if the host dies, "+
				"its guests are started elsewhere only after the failover delay; "+
				"run `bumpless host show` to see the cause", f.Host)))
	}
}

// ReadPower executes agent.ReadPower. It reports the host as off only if the fence device reads "off" and is verified
// to control that host.
func (fs *Fences) ReadPower(ctx context.Context, a agent.ReadPower) {
	d, ok := fs.devices()[a.Host]
	if !ok {
		return
	}
	f := d.read(ctx)
	off := f.Usable && f.Power == string(fence.Off)
	if !off {
		fs.Log.Info("the host is unreachable, but not confirmed to be off", "host", a.Host, "power", f.Power, "reason",
			f.Reason)
	}
	fs.report(ctx, d, agent.FenceResult{Host: a.Host, AskedAt: a.AskedAt, Off: off, Detail: d.reads(f.TookMs)})
}

// report passes a reading to the agent, and adds a survey of the site if the reading is "off". If the survey shows that
// the host is running, the device is not trusted again until it has read "on".
func (fs *Fences) report(ctx context.Context, d *fenceDevice, r agent.FenceResult) {
	if r.Off {
		var surveying sync.WaitGroup
		surveying.Go(func() { r.Survey = fs.Survey(ctx, r.Host) })
		bounded, cancel := context.WithTimeout(ctx, readPowerTimeout)
		err := fs.stillMatches(bounded, d)
		cancel()
		surveying.Wait()
		a := fs.Loop.Snapshot()
		if a.Disproves(r.Host, r.Survey) {
			fs.learn(d, func(t *trust) { t.Agrees = false })
			d.usable.Store(false)
			err = errors.New("the host is running, so the device is faulty")
		}
		if doubt := a.Doubt(r); doubt != "" {
			err = errors.Join(err, errors.New(doubt))
		}
		if r.Off = err == nil; !r.Off {
			fs.Log.Warn("a fence device reads \"off\", but that is no proof", "host", r.Host, "reason", err)
		}
	}
	fs.Loop.Post(ctx, r)
}

func (d *fenceDevice) reads(tookMs float64) string {
	return fmt.Sprintf("its %s device %s reads \"off\" (in %.0f ms)", d.host.Fence.Kind, d.host.Fence.Address, tookMs)
}

// Fence switches a host off through its fence device. It does nothing unless the device is verified to control that
// host, because it might switch off another machine.
func (fs *Fences) Fence(ctx context.Context, a agent.Fence) {
	d, ok := fs.devices()[a.Host]
	if !ok || !d.verified() {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	began := time.Now()
	was, err := fence.TurnOff(bounded, d.device, func() error { return fs.mayStillFence(bounded, a, d) })
	if err != nil {
		fs.Log.Warn("fencing failed; the host is not confirmed to be off", "host", a.Host, "error", err)
	}
	restore := was == fence.On && !d.host.Fence.StayOff
	fs.report(ctx, d, agent.FenceResult{
		Host:    a.Host,
		AskedAt: a.AskedAt,
		Off:     err == nil,
		Restore: restore,
		Detail:  d.reads(float64(time.Since(began).Milliseconds())),
	})
}

// fencedFile returns the path of a file that exists while a host is switched off by this daemon. The file lets the
// next daemon switch the host on again after a restart or reboot.
func (fs *Fences) fencedFile(host string) string {
	return filepath.Join(fs.Config.Current().StateDir, "fenced-"+host)
}

func (fs *Fences) forgetFenced(host string) {
	if err := os.Remove(fs.fencedFile(host)); err != nil && !errors.Is(err, os.ErrNotExist) {
		fs.Log.Warn("cannot remove the marker file of a fenced host", "host", host, "error", err)
	}
}

// restore notifies the agent of the hosts that a previous daemon left switched off.
func (fs *Fences) restore(ctx context.Context) {
	for host := range fs.devices() {
		if _, err := os.Stat(fs.fencedFile(host)); err == nil {
			fs.Loop.Post(ctx, agent.FenceResult{Host: host, Restore: true})
		}
	}
}

// mayStillFence is the final check before a host is switched off. A deposed or slow leader must not switch off a
// host that is running guests.
func (fs *Fences) mayStillFence(ctx context.Context, a agent.Fence, d *fenceDevice) error {
	if fs.devices()[a.Host] != d {
		return errors.New("fencing cancelled: the fence device was reconfigured")
	}
	if err := fs.stillMatches(ctx, d); err != nil {
		return fmt.Errorf("fencing cancelled: %w", err)
	}
	if _, err := fs.Confirm(ctx); err != nil {
		return fmt.Errorf("fencing cancelled: this host may no longer be the leader: %w", err)
	}
	if term := fs.Term(); term != a.Term {
		return fmt.Errorf("fencing cancelled: it was decided in term %d, but the term is now %d", a.Term, term)
	}
	if !fs.Loop.Snapshot().StillFenced(a) {
		return errors.New("fencing cancelled: the host has come back")
	}
	fs.Log.Warn("switching an unreachable host off at its fence device", "host", a.Host)
	if d.host.Fence.StayOff {
		return nil
	}
	if err := os.WriteFile(fs.fencedFile(a.Host), nil, 0o600); err != nil {
		fs.Log.Warn("cannot write the fence marker file; the fenced host will stay off if this daemon restarts first",
			"host", a.Host, "error",
			err)
	}
	return nil
}

// SwitchOn powers on a host that was fenced and confirmed off, or that was asleep to save power.
func (fs *Fences) SwitchOn(ctx context.Context, a agent.SwitchOn) {
	fs.wake(a.Host)
	d, ok := fs.devices()[a.Host]
	if !ok {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	if err := fence.TurnOn(bounded, d.device); err != nil {
		fs.Log.Warn("cannot switch the host on again", "host", a.Host, "error", err)
		return // the agent retries
	}
	fs.Log.Info("the host is switched on again", "host", a.Host)
	fs.forgetFenced(a.Host)
	fs.Loop.Post(ctx, agent.SwitchedOn(a))
}

// Power returns the host's current power state. It reports false if the host has no fence device.
func (fs *Fences) Power(ctx context.Context, host string) (fence.Power, bool) {
	d, ok := fs.devices()[host]
	if !ok {
		return "", false
	}
	return fence.Power(d.read(ctx).Power), true
}

// List reads the fence device of every server and returns the results, sorted by host.
func (fs *Fences) List(ctx context.Context) []api.Fence {
	list := make([]api.Fence, 0, len(fs.Config.Current().Hosts))
	var mu sync.Mutex
	var wait sync.WaitGroup
	for _, h := range fs.Config.Current().Hosts {
		if h.Role == config.Witness {
			continue
		}
		wait.Add(1)
		go func() {
			defer wait.Done()
			f := api.Fence{
				Host:   h.Name,
				Kind:   h.Fence.Kind,
				Power:  string(fence.Unknown),
				Reason: "the configuration has no usable fence device for this host",
			}
			if d, ok := fs.devices()[h.Name]; ok {
				f = d.read(ctx)
			}
			mu.Lock()
			defer mu.Unlock()
			list = append(list, f)
		}()
	}
	wait.Wait()
	slices.SortFunc(list, func(a, b api.Fence) int { return strings.Compare(a.Host, b.Host) })
	return list
}
