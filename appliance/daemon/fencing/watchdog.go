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

// Opener opens the device and asks it for a timeout. Both may pet it, so neither
// happens after notAfter (0: no limit). The device may keep another timeout.
// idle says that no guest runs here, so that a device that cannot be used may
// be disarmed.
type Opener func(timeout, notAfter time.Duration, idle bool) (device.Device, error)

// Watchdog carries out the newest order on a goroutine of its own, since a
// device may block. Orders do not queue: only the newest counts.
//
//	no device --the first order to pet, or no guest at start-up--> open
//	open --pet--> petted --the device does not take a pet--> broken, no device
//	broken --a pet is taken again--> petted
//
// A host that never petted starts no guest; a broken one asks for no lease, so
// that its guests are killed in time even if its device was never armed.
type Watchdog struct {
	open   Opener        // nil: this host has no watchdog
	device device.Device // nil until it is first needed
	config *config.Live
	alarms *alarm.Registry
	log    *slog.Logger
	wake   chan struct{}
	first  chan struct{} // closed by the first pet
	// asked is the timeout that the device was last asked for, at askedAt.
	asked, askedAt time.Duration
	// unanswered is the longest timeout that was asked for without an answer: the device may have taken it.
	unanswered time.Duration

	mu     sync.Mutex
	newest watchdog.Order
	beats  map[string]time.Duration
	// kept is the timeout that the device runs with although it was asked for another one, else 0. allowed is
	// MaxTimeout of the last order that had one.
	kept, allowed time.Duration
	broken        error  // of the last try, nil when the device took the pet
	said          string // why it was withheld last, "" when it was petted
	told          bool   // something was said
	hangs         string // a drill's reason not to pet any more, for good
}

// NewWatchdog pets nothing before Run.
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

// retryTimeoutAfter is the pause before a device is asked again for a timeout that it did not take.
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

// MayStart says why this host may start no guest: its watchdog must have taken
// a pet, which is waited for as long as a healthy daemon may take to order one.
func (p *Watchdog) MayStart(ctx context.Context) error {
	if p.open == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.configuredTimeout()/2)
	defer cancel()
	select {
	case <-p.first:
		return p.Trouble()
	case <-ctx.Done():
	}
	return errors.Join(errors.New("this host's watchdog is not armed: nothing would stop the guest when the host hangs"), p.Trouble())
}

// Trouble returns why this host must not ask for a lease, or nil: the last pet failed, or the device keeps a timeout
// that no lease would allow.
func (p *Watchdog) Trouble() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if configured := p.configuredTimeout(); p.broken == nil && p.kept > max(p.allowed, configured) {
		return fmt.Errorf("the watchdog keeps a timeout of %v, and the failover delay covers %v", p.kept, configured)
	}
	return p.broken
}

// Beat returns the function by which a part of the daemon says that it lives.
func (p *Watchdog) Beat(part string) func() {
	return func() {
		p.mu.Lock()
		p.beats[part] = clock.Now()
		p.mu.Unlock()
	}
}

// Order is carried out soon, unless a newer one comes.
func (p *Watchdog) Order(o watchdog.Order) {
	p.mu.Lock()
	p.newest = o
	if o.MaxTimeout != 0 {
		p.allowed = o.MaxTimeout
	}
	p.mu.Unlock()
	select {
	case p.wake <- struct{}{}:
	default: // already awake; it will read the newest order
	}
}

// Run carries out orders until ctx ends.
func (p *Watchdog) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		}
		p.once()
	}
}

// once carries out the newest order. A witness has no watchdog.
func (p *Watchdog) once() {
	d, o := p.decide()
	if p.open == nil {
		if d.Pet && o.Done != nil {
			o.Done(o.Timeout)
		}
		return
	}
	if d.Pet {
		d = p.tryOn(d, o)
	}
	p.say(d.Why)
}

// decide looks at the clock last: the order may have waited for the device.
func (p *Watchdog) decide() (watchdog.Decision, watchdog.Order) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hangs != "" {
		return watchdog.Decision{Why: p.hangs}, p.newest
	}
	// The loop gives an order on each of its ticks; half the timeout is what a healthy host never takes.
	age := p.newest.Timeout / 2
	policy := watchdog.Policy{OrderAge: age, BeatAge: map[string]time.Duration{"loop": age}}
	return policy.Decide(clock.Now(), p.newest, p.beats), p.newest
}

// Hang pets no more, as a daemon that hangs: the host will be reset.
func (p *Watchdog) Hang(why string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hangs = why
}

// tryOn pets the device. It opens the device first if it is not open, or needs another timeout.
func (p *Watchdog) tryOn(d watchdog.Decision, o watchdog.Order) watchdog.Decision {
	var err error
	if p.needsOpening(o.Timeout) {
		if err = p.reopen(o.Timeout, o.NotAfter, false); p.device != nil {
			err = nil         // the previous device still serves
			d, o = p.decide() // opening took its time
		}
	}
	if err == nil && d.Pet && o.MaxTimeout != 0 && p.longestTimeout() > o.MaxTimeout {
		d = watchdog.Decision{Why: fmt.Sprintf("it runs with a timeout of %v, and the lease allows %v", p.longestTimeout(), o.MaxTimeout)}
	}
	if err == nil && d.Pet {
		err = p.device.Pet()
	}
	if err != nil {
		d = watchdog.Decision{Why: "the device does not take it, this host will be reset: " + err.Error()}
		p.letGo()
	}
	p.note(d.Pet, err)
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

// reopen replaces the device by one that was asked for timeout. If that fails, it keeps the device that it has. It
// raises an alarm while the device runs with another timeout.
func (p *Watchdog) reopen(timeout, notAfter time.Duration, idle bool) error {
	p.asked, p.askedAt = timeout, clock.Now()
	next, err := p.open(timeout, notAfter, idle)
	if err == nil {
		p.letGo()
		p.device, p.unanswered = next, 0
	} else {
		p.unanswered = max(p.unanswered, timeout)
	}
	var kept time.Duration
	var alarms []api.Alarm
	if p.device != nil && (err != nil || p.device.Timeout() != timeout) {
		kept = p.longestTimeout()
		text := fmt.Sprintf("the watchdog runs with a timeout of %v instead of %v: set timing.watchdog_timeout_ms to a value that it supports", kept, timeout)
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

// letGo closes the device, which leaves it armed. The next order opens it again.
func (p *Watchdog) letGo() {
	if p.device != nil {
		_ = p.device.Close() // it is broken, or replaced
		p.device = nil
	}
}

func (p *Watchdog) note(petted bool, err error) {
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

// say logs a change once.
func (p *Watchdog) say(why string) {
	if p.told && why == p.said {
		return
	}
	p.told, p.said = true, why
	if why == "" {
		p.log.Info("the watchdog is petted")
		return
	}
	p.log.Warn("the watchdog is not petted", "reason", why)
}
