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
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/host/clock"
	"bumpless/watchdog"
	"bumpless/watchdog/device"
)

// Opener opens the watchdog device and requests a timeout, which the device may not accept. Both steps can pet the
// watchdog, so neither may happen after notAfter (0 means no limit). If idle is true, no guest runs here, and an
// unusable device may be disarmed.
type Opener func(timeout, notAfter time.Duration, idle bool) (device.Device, error)

// Watchdog executes the agent's watchdog commands on its own goroutine, because the device may block. Commands are
// not queued. Only the newest one is executed.
//
//	no device --first pet command, or no guest at start-up--> open
//	open --pet succeeds--> petted --pet fails--> broken, no device
//	broken --pet succeeds--> petted
//
// A host starts no guest before its first successful pet. While the watchdog is broken, the host requests no lease,
// so its guests are killed in time even if the device was never armed.
type Watchdog struct {
	open   Opener        // nil: this host has no watchdog
	device device.Device // nil until it is first needed
	config *config.Live
	alarms *alarm.Registry
	log    *slog.Logger
	wake   chan struct{}
	first  chan struct{} // closed by the first pet
	// asked is the timeout last requested from the device, and askedAt is the time of that request.
	asked, askedAt time.Duration
	// unanswered is the longest timeout whose request failed. The device may have applied it anyway.
	unanswered time.Duration

	mu     sync.Mutex
	newest watchdog.Permit
	beats  map[string]time.Duration
	// kept is the device's actual timeout if it differs from the requested one, and otherwise 0. allowed is the
	// most recent non-zero MaxTimeout of a command.
	kept, allowed time.Duration
	broken        error  // error of the last pet, or nil if it succeeded
	loggedReason  string // last logged reason for withholding the pet, or "" for a successful pet
	logged        bool   // whether a state has been logged yet
	hangReason    string // if set, a drill has permanently stopped the petting for this reason
}

// NewWatchdog returns a Watchdog that uses the device from open. It does not pet the device until Run is called.
func NewWatchdog(open Opener, cfg *config.Live, alarms *alarm.Registry, log *slog.Logger) *Watchdog {
	return &Watchdog{
		open:   open,
		config: cfg,
		alarms: alarms,
		log:    log,
		wake:   make(chan struct{}, 1),
		first:  make(chan struct{}),
		beats:  map[string]time.Duration{},
	}
}

// retryTimeoutAfter is the delay before a timeout that the device did not accept is requested again.
const retryTimeoutAfter = 10 * time.Second

func (p *Watchdog) configuredTimeout() time.Duration {
	return config.Ms(p.config.Current().Timing.WatchdogTimeoutMs)
}

// OpenIdle opens the device on a host without guests, before Run.
func (p *Watchdog) OpenIdle() error {
	if p.open == nil {
		return nil
	}
	return p.reopen(p.configuredTimeout(), 0, true)
}

// MayStart returns an error unless the watchdog has been petted successfully, which is required to start a guest.
// It waits up to half the watchdog timeout for the first pet.
func (p *Watchdog) MayStart(ctx context.Context) error {
	if p.open == nil {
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

// Err returns why this host must not ask for a lease, or nil: the last pet failed, or the device keeps a timeout
// that no lease would allow.
func (p *Watchdog) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if configured := p.configuredTimeout(); p.broken == nil && p.kept > max(p.allowed, configured) {
		return fmt.Errorf("the watchdog keeps a timeout of %v, but the failover delay covers only %v", p.kept,
			configured)
	}
	return p.broken
}

// Beat returns a function that the named part of the daemon calls to show that it is alive.
func (p *Watchdog) Beat(part string) func() {
	return func() {
		p.mu.Lock()
		p.beats[part] = clock.Now()
		p.mu.Unlock()
	}
}

// Submit submits a watchdog command without blocking. It replaces any command that has not been executed yet.
func (p *Watchdog) Submit(o watchdog.Permit) {
	p.mu.Lock()
	p.newest = o
	if o.MaxTimeout != 0 {
		p.allowed = o.MaxTimeout
	}
	p.mu.Unlock()
	select {
	case p.wake <- struct{}{}:
	default: // a wake-up is already pending, and Run will read the newest command
	}
}

// Run executes watchdog commands until ctx ends.
func (p *Watchdog) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		}
		p.executeNewest()
	}
}

// executeNewest executes the newest command. On a host without a watchdog, such as a witness, it only confirms the pet.
func (p *Watchdog) executeNewest() {
	d, o := p.decide()
	if p.open == nil {
		if d.Pet && o.Done != nil {
			o.Done(o.Timeout)
		}
		return
	}
	if d.Pet {
		d = p.pet(d, o)
	}
	p.logChange(d.Why)
}

// decide returns whether to pet now. It reads the clock afresh, because the command may have waited for the device.
func (p *Watchdog) decide() (watchdog.Decision, watchdog.Permit) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hangReason != "" {
		return watchdog.Decision{Why: p.hangReason}, p.newest
	}
	// The agent loop sends a command on every tick. On a healthy host, the gap never reaches half the timeout.
	age := p.newest.Timeout / 2
	policy := watchdog.Policy{PermitAge: age, BeatAge: map[string]time.Duration{"loop": age}}
	return policy.Decide(clock.Now(), p.newest, p.beats), p.newest
}

// Hang permanently stops petting the watchdog, to simulate a hung daemon. The watchdog then resets the host.
func (p *Watchdog) Hang(reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hangReason = reason
}

// pet pets the device. It opens the device first if it is not open, or needs another timeout.
func (p *Watchdog) pet(d watchdog.Decision, o watchdog.Permit) watchdog.Decision {
	var err error
	if p.needsOpening(o.Timeout) {
		if err = p.reopen(o.Timeout, o.NotAfter, false); p.device != nil {
			err = nil         // the previous device still works
			d, o = p.decide() // decide again, because opening took time
		}
	}
	if err == nil && d.Pet && o.MaxTimeout != 0 && p.longestTimeout() > o.MaxTimeout {
		d = watchdog.Decision{
			Why: fmt.Sprintf("the watchdog's timeout is %v, but the lease allows only %v", p.longestTimeout(),
				o.MaxTimeout),
		}
	}
	if err == nil && d.Pet {
		err = p.device.Pet()
	}
	if err != nil {
		d = watchdog.Decision{Why: "the pet failed, so this host will be reset: " + err.Error()}
		p.closeDevice()
	}
	p.recordResult(d.Pet, err)
	if d.Pet && o.Done != nil {
		o.Done(p.longestTimeout())
	}
	return d
}

func (p *Watchdog) needsOpening(timeout time.Duration) bool {
	if p.device == nil || timeout != p.asked {
		return true
	}
	return (p.device.Timeout() != timeout || p.unanswered > 0) && clock.Now()-p.askedAt > retryTimeoutAfter
}

// longestTimeout returns the longest timeout that the open device may be running with.
func (p *Watchdog) longestTimeout() time.Duration { return max(p.device.Timeout(), p.unanswered) }

// reopen opens the device again with the given timeout. On failure it keeps the current device. It raises an alarm
// while the device's timeout differs from the requested one.
func (p *Watchdog) reopen(timeout, notAfter time.Duration, idle bool) error {
	p.asked, p.askedAt = timeout, clock.Now()
	next, err := p.open(timeout, notAfter, idle)
	if err == nil {
		p.closeDevice()
		p.device, p.unanswered = next, 0
	} else {
		p.unanswered = max(p.unanswered, timeout)
	}
	var kept time.Duration
	var alarms []api.Alarm
	if p.device != nil && (err != nil || p.device.Timeout() != timeout) {
		kept = p.longestTimeout()
		text := fmt.Sprintf("the watchdog runs with a timeout of %v instead of %v: "+
			"set timing.watchdog_timeout_ms to a value that it supports", kept, timeout)
		if err != nil {
			text = fmt.Sprintf("the watchdog's timeout could not be set to %v: %v", timeout, err)
		}
		alarms = append(alarms, api.NewAlarm(api.AlarmWatchdogTimeout, api.Subject{}, text))
	}
	p.alarms.Set("watchdog timeout", alarms...)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.kept = kept
	return err
}

// release closes the device but leaves it armed. The next command opens it again.
func (p *Watchdog) closeDevice() {
	if p.device != nil {
		_ = p.device.Close() // the device is broken or being replaced
		p.device = nil
	}
}

func (p *Watchdog) recordResult(petted bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.broken = err
	if !petted {
		return
	}
	select {
	case <-p.first:
	default:
		close(p.first)
	}
}

// logChange logs whether the watchdog is being petted, but only when that state or its reason changes.
func (p *Watchdog) logChange(reason string) {
	if p.logged && reason == p.loggedReason {
		return
	}
	p.logged, p.loggedReason = true, reason
	if reason == "" {
		p.log.Info("the watchdog is petted")
		return
	}
	p.log.Warn("the watchdog is not petted", "reason", reason)
}
