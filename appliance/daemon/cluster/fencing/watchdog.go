package fencing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/holder"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
)

// Renewer sends the agent's permission to pet the watchdog to the separate process that holds the watchdog device. See
// holder.Client.Renew.
type Renewer func(p agent.Permit, hang string) (holder.Status, error)

// HolderOf returns a connection to the separate process that pets the host's watchdog, or nil if the host has no
// watchdog.
func HolderOf(self config.Host, runDir string) Renewer {
	if self.Watchdog.Kind != config.WatchdogDevice && self.Watchdog.Kind != config.WatchdogPowerStrip {
		return nil
	}
	return holder.NewClient(holder.Options{RunDir: runDir, Hypervisor: self.Hypervisor, Watchdog: self.Watchdog}).Renew
}

// Watchdog passes the agent's permits, which allow petting the watchdog for a limited time, to the process that holds
// the device (the holder). It uses its own goroutine, because the holder may block, and sends only the newest permit. A
// host starts no guest before its first successful pet. While the device or the holder is broken, the host requests no
// lease, so its guests are killed in time even if the device was never armed.
type Watchdog struct {
	renew  Renewer // nil: this host has no watchdog
	config *config.Live
	alarms *alarm.Registry
	log    *slog.Logger
	wake   chan struct{}
	first  chan struct{} // closed when the watchdog is petted for the first time
	last   holder.Status // the last status that was logged

	mu     sync.Mutex
	newest agent.Permit
	// kept is the timeout that the watchdog device really uses if that differs from the requested timeout, and
	// otherwise 0. allowed is the longest safe timeout, as the agent last stated it (agent.Permit.MaxTimeout).
	kept, allowed time.Duration
	broken        error  // the last error of the watchdog device or of the process that holds it, or nil
	hangReason    string // if set, a drill has permanently stopped the petting for this reason
}

// NewWatchdog returns a Watchdog that calls renew to reach the process that holds the device. It sends nothing until
// ArmIdle or Run is called.
func NewWatchdog(renew Renewer, cfg *config.Live, alarms *alarm.Registry, log *slog.Logger) *Watchdog {
	return &Watchdog{
		renew:  renew,
		config: cfg,
		alarms: alarms,
		log:    log,
		wake:   make(chan struct{}, 1),
		first:  make(chan struct{}),
	}
}

func (p *Watchdog) configuredTimeout() time.Duration {
	return config.Ms(p.config.Current().Timing.WatchdogTimeoutMs)
}

// ArmIdle arms the watchdog of a host that has no guests yet. Call it before Run. It waits up to half of the watchdog
// timeout for the first pet, and returns an error if the device is unusable.
func (p *Watchdog) ArmIdle(permit agent.Permit) error {
	if p.renew == nil {
		return nil
	}
	for end := clock.Now() + permit.Timeout/2; ; time.Sleep(10 * time.Millisecond) {
		s, err := p.ask(permit)
		if err != nil || s.Petting || clock.Now() > end {
			p.record(s, err)
			return err
		}
	}
}

// MayStart returns an error unless the watchdog has been petted successfully, which is required to start a guest.
// It waits up to half the watchdog timeout for the first pet.
func (p *Watchdog) MayStart(ctx context.Context) error {
	if p.renew == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.configuredTimeout()/2)
	defer cancel()
	select {
	case <-p.first:
		return p.Err()
	case <-ctx.Done():
	}
	return errors.Join(errors.New(
		"this host's watchdog is not armed: nothing would stop the guest when the host hangs"), p.Err())
}

// Err returns the reason why this host must not request a lease (the right to run guests), or nil. Either the watchdog
// device or the process that pets it has failed, or the device's timeout is too long to reset the host in time.
func (p *Watchdog) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if configured := p.configuredTimeout(); p.broken == nil && p.kept > max(p.allowed, configured) {
		return fmt.Errorf("the watchdog keeps a timeout of %v, but the failover delay covers only %v", p.kept,
			configured)
	}
	return p.broken
}

// Submit queues the agent's permission to pet the watchdog, without blocking. It replaces any that is still unsent.
func (p *Watchdog) Submit(permit agent.Permit) {
	p.mu.Lock()
	p.newest = permit
	if permit.MaxTimeout != 0 {
		p.allowed = permit.MaxTimeout
	}
	p.mu.Unlock()
	select {
	case p.wake <- struct{}{}:
	default: // a wake-up is already pending, and Run will read the newest permit
	}
}

// Hang simulates a host that hangs. The process that holds the watchdog permanently stops petting it, and kills
// nothing. The watchdog then resets the host.
func (p *Watchdog) Hang(reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hangReason = reason
}

// Run forwards the agent's permissions to pet the watchdog to the separate process that does the petting, until ctx
// ends. It calls post with each new agent.WatchdogPetted.
func (p *Watchdog) Run(ctx context.Context, post func(context.Context, agent.Event)) {
	var posted agent.WatchdogPetted
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		}
		if e := p.sendNewest(); e != posted && e.Timeout > 0 {
			posted = e
			post(ctx, e)
		}
	}
}

// sendNewest sends the agent's newest permission to pet the watchdog to the process that does the petting. On a host
// without a watchdog, such as a witness, it reports success at once.
func (p *Watchdog) sendNewest() agent.WatchdogPetted {
	p.mu.Lock()
	permit := p.newest
	p.mu.Unlock()
	if p.renew == nil {
		return agent.WatchdogPetted{NotAfter: permit.Until, Timeout: permit.Timeout}
	}
	s, err := p.ask(permit)
	p.record(s, err)
	return agent.WatchdogPetted{NotAfter: s.Guards, Timeout: s.Timeout}
}

// ask sends a permission to pet the watchdog to the process that does the petting, and logs the lines in the reply. It
// returns an error if that process or the watchdog device has failed.
func (p *Watchdog) ask(permit agent.Permit) (holder.Status, error) {
	p.mu.Lock()
	hang := p.hangReason
	p.mu.Unlock()
	s, err := p.renew(permit, hang)
	for _, note := range s.Notes {
		p.log.Warn("the watchdog's holder " + note)
	}
	if err == nil && s.Err != "" {
		err = errors.New(s.Err)
	}
	if err != nil {
		s.Petting, s.Why = false, err.Error()
	}
	return s, err
}

// record stores the status reported by the process that holds the watchdog, and updates the log and the alarms.
func (p *Watchdog) record(s holder.Status, err error) {
	var kept time.Duration
	var alarms []api.Alarm
	if s.Timeout != 0 && s.Timeout != s.Permit.Timeout {
		kept = s.Timeout
		alarms = append(alarms, api.NewAlarm(api.AlarmWatchdogTimeout, api.Subject{}, fmt.Sprintf(
			"the watchdog runs with a timeout of %v instead of %v: "+
				"set timing.watchdog_timeout_ms to a value that it supports", kept, s.Permit.Timeout)))
	}
	if !s.Petting {
		alarms = append(alarms, api.NewAlarm(api.AlarmWatchdogWithheld, api.Subject{},
			"the watchdog is not petted, and resets this host if that lasts: "+s.Why))
	}
	p.alarms.Set("watchdog", alarms...)
	p.mu.Lock()
	p.kept, p.broken = kept, err
	p.mu.Unlock()
	switch {
	case s.Petting && !p.last.Petting:
		p.log.Info("the watchdog is petted")
		select {
		case <-p.first:
		default:
			close(p.first)
		}
	case s.Why != p.last.Why:
		p.log.Warn("the watchdog is not petted", "reason", s.Why)
	}
	p.last = s
}
