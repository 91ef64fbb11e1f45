package fencing

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/host/clock"
	"bumpless/watchdog"
	"bumpless/watchdog/device"
)

// fakeDevice is a watchdog device that counts opens, pets and closes.
type fakeDevice struct {
	opened, pets, closed int
	limit                time.Duration // notAfter of the last open
	idle                 bool
	openErr, petErr      error
	opening              func()
	timeout              time.Duration
	fixed                bool // the device ignores the requested timeout
}

func (d *fakeDevice) open(timeout, notAfter time.Duration, idle bool) (device.Device, error) {
	d.opened++
	d.limit, d.idle = notAfter, idle
	if d.opening != nil {
		d.opening()
	}
	if d.openErr != nil {
		return nil, d.openErr
	}
	if !d.fixed {
		d.timeout = timeout
	}
	return d, nil
}

func (d *fakeDevice) Timeout() time.Duration { return d.timeout }

func (d *fakeDevice) Pet() error {
	if d.petErr == nil {
		d.pets++
	}
	return d.petErr
}

func (d *fakeDevice) Close() error { d.closed++; return nil }

// testTimeout is the configured timeout of the tests' watchdogs.
const testTimeout = 4 * time.Second

func watchdogConfig(timeout time.Duration) config.Site {
	return config.Site{Timing: config.Timing{WatchdogTimeoutMs: int(timeout.Milliseconds())}}
}

func newTestWatchdog(d *fakeDevice, log *bytes.Buffer) *Watchdog {
	p := NewWatchdog(d.open, config.NewLive(watchdogConfig(testTimeout)),
		alarm.NewRegistry("host-a", slog.New(slog.DiscardHandler)), slog.New(slog.NewTextHandler(log, nil)))
	p.Beat("loop")()
	return p
}

// give submits a watchdog command and executes it synchronously.
func give(p *Watchdog, o watchdog.Permit) {
	o.At, o.Timeout = clock.Now(), cmp.Or(o.Timeout, testTimeout)
	p.Submit(o)
	p.executeNewest()
}

func TestDeviceIsOpenedByFirstPet(t *testing.T) {
	var d fakeDevice
	p := newTestWatchdog(&d, new(bytes.Buffer))
	give(p, watchdog.Permit{Why: "guests are alive and no lease has been granted yet"})
	if d.opened != 0 {
		t.Fatalf("opened = %d by a daemon without the right to run guests; want 0, because opening also pets", d.opened)
	}
	limit := clock.Now() + time.Minute
	give(p, watchdog.Permit{Pet: true, NotAfter: limit})
	give(p, watchdog.Permit{Pet: true, NotAfter: limit})
	if d.opened != 1 || d.pets != 2 || d.limit != limit || d.idle {
		t.Errorf("opened %d, pets %d, limit %v, idle %v; want opened once until %v and petted twice", d.opened, d.pets,
			d.limit, d.idle, limit)
	}
}

func TestPetThatExpiresDuringOpenIsSkipped(t *testing.T) {
	d := fakeDevice{opening: func() { time.Sleep(30 * time.Millisecond) }}
	p := newTestWatchdog(&d, new(bytes.Buffer))
	give(p, watchdog.Permit{Pet: true, NotAfter: clock.Now() + 10*time.Millisecond})
	if d.opened != 1 || d.pets != 0 {
		t.Errorf("opened %d, pets %d; want opened and not petted", d.opened, d.pets)
	}
}

func TestHungLoopStopsPetting(t *testing.T) {
	var d fakeDevice
	p := newTestWatchdog(&d, new(bytes.Buffer))
	p.beats["loop"] = clock.Now() - testTimeout/2 - time.Second
	give(p, watchdog.Permit{Pet: true})
	if d.pets != 0 {
		t.Errorf("pets = %d with a loop that gives no sign of life; want 0", d.pets)
	}
}

func TestFailedDeviceIsReopened(t *testing.T) {
	d := fakeDevice{petErr: errors.New("input/output error")}
	p := newTestWatchdog(&d, new(bytes.Buffer))
	give(p, watchdog.Permit{Pet: true})
	if d.closed != 1 || p.Err() == nil {
		t.Fatalf("closed %d, error %v; want the device closed and the error kept", d.closed, p.Err())
	}
	d.petErr = nil
	give(p, watchdog.Permit{Pet: true})
	if d.opened != 2 || d.pets != 1 || p.Err() != nil {
		t.Errorf("opened %d, pets %d, error %v; want it opened again and petted", d.opened, d.pets, p.Err())
	}
}

func TestNoGuestStartsBeforeFirstPet(t *testing.T) {
	var d fakeDevice
	p := newTestWatchdog(&d, new(bytes.Buffer))
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := p.MayStart(ctx); err == nil || !strings.Contains(err.Error(), "not armed") {
		t.Errorf("MayStart() before the first pet = %v; want that the watchdog is not armed", err)
	}
	waiting := make(chan error, 1)
	go func() { waiting <- p.MayStart(context.Background()) }()
	give(p, watchdog.Permit{Pet: true})
	if err := <-waiting; err != nil {
		t.Errorf("MayStart() that waited for the first pet = %v; want nil", err)
	}
	d.petErr = errors.New("input/output error")
	give(p, watchdog.Permit{Pet: true})
	if p.MayStart(context.Background()) == nil {
		t.Error("MayStart() after a pet that failed = nil; want an error")
	}
}

func TestHostWithoutWatchdogReportsNoError(t *testing.T) {
	p := NewWatchdog(nil, config.NewLive(watchdogConfig(testTimeout)),
		alarm.NewRegistry("host-a", slog.New(slog.DiscardHandler)), slog.New(slog.DiscardHandler))
	p.Beat("loop")()
	var confirmed time.Duration
	give(p, watchdog.Permit{Pet: true, Done: func(timeout time.Duration) { confirmed = timeout }})
	if confirmed != testTimeout {
		t.Errorf("confirmed timeout = %v; want %v", confirmed, testTimeout)
	}
	if err := errors.Join(p.OpenIdle(), p.MayStart(context.Background()), p.Err()); err != nil {
		t.Errorf("a witness without a watchdog: %v; want nil", err)
	}
}

func TestOpenIdleOpensDeviceAsIdle(t *testing.T) {
	d := fakeDevice{openErr: errors.New("no such device")}
	p := newTestWatchdog(&d, new(bytes.Buffer))
	if err := p.OpenIdle(); err == nil || !d.idle {
		t.Errorf("OpenIdle() = %v, idle %v; want the device's error, and idle = true", err, d.idle)
	}
}

func TestWithheldPetIsLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	d := fakeDevice{openErr: errors.New("no such device")}
	p := newTestWatchdog(&d, &log)
	for range 3 {
		give(p, watchdog.Permit{Pet: true})
	}
	d.openErr = nil
	for range 3 {
		give(p, watchdog.Permit{Pet: true})
	}
	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	if len(lines) != 2 || !strings.Contains(lines[0], "no such device") || !strings.Contains(lines[1], "is petted") {
		t.Errorf("log = %q; want the error once, then one line about the successful pet", lines)
	}
}

func TestHangStopsPetting(t *testing.T) {
	var log bytes.Buffer
	p := newTestWatchdog(&fakeDevice{}, &log)
	give(p, watchdog.Permit{Pet: true})
	p.Hang("a drill by eva")
	give(p, watchdog.Permit{Pet: true})
	if lines := strings.Split(strings.TrimSpace(log.String()), "\n"); len(lines) != 2 ||
		!strings.Contains(lines[1], "a drill by eva") {
		t.Errorf("log = %q; want one pet, and then none for the drill", lines)
	}
}

func TestDeviceFollowsRequestedTimeout(t *testing.T) {
	const s = time.Second
	var d fakeDevice
	p := newTestWatchdog(&d, new(bytes.Buffer))
	for _, tt := range []struct {
		name            string
		fixed           bool
		openErr         error
		timeout, most   time.Duration
		pettedWith      time.Duration // 0: not petted
		alarm, unusable bool
	}{
		{"first", false, nil, 4 * s, 4 * s, 4 * s, false, false},
		{"longer", false, nil, 9 * s, 9 * s, 9 * s, false, false},
		{"longer, and the holder does not answer", false, errors.New("timeout"), 12 * s, 12 * s, 12 * s, true, false},
		{"back", false, nil, 9 * s, 12 * s, 9 * s, false, false},
		{"shorter, and the holder does not answer", false, errors.New("timeout"), 5 * s, 9 * s, 9 * s, true, false},
		{"shorter, refused and covered", true, nil, 4 * s, 9 * s, 9 * s, true, false},
		{"shorter, refused and not covered", true, nil, 4 * s, 4 * s, 0, true, true},
		{"the same without a lease", true, nil, 4 * s, 0, 9 * s, true, true},
		{"longer and refused", true, nil, 20 * s, 20 * s, 9 * s, true, false},
		{"shorter", false, nil, 4 * s, 20 * s, 4 * s, false, false},
	} {
		d.fixed, d.openErr, d.pets = tt.fixed, tt.openErr, 0
		var got time.Duration
		give(p, watchdog.Permit{
			Pet:        true,
			Timeout:    tt.timeout,
			MaxTimeout: tt.most,
			Done:       func(timeout time.Duration) { got = timeout },
		})
		if got != tt.pettedWith || (d.pets == 1) != (got != 0) {
			t.Errorf("%s: %d pets, confirmed with %v; want %v", tt.name, d.pets, got, tt.pettedWith)
		}
		alarms := p.alarms.List()
		if (len(alarms) == 1 && alarms[0].ID == api.AlarmWatchdogTimeout) != tt.alarm ||
			(p.Err() != nil) != tt.unusable {
			t.Errorf("%s: alarms %v, Err() = %v; want alarm %v, error %v", tt.name, alarms, p.Err(), tt.alarm,
				tt.unusable)
		}
	}
}

// The daemon must still start with an unsuitable watchdog timeout, so that it can receive a corrected configuration.
func TestSlowWatchdogBlocksLeaseButNotStart(t *testing.T) {
	p := newTestWatchdog(&fakeDevice{timeout: time.Minute, fixed: true}, new(bytes.Buffer))
	if err := p.OpenIdle(); err != nil || p.Err() == nil {
		t.Fatalf("OpenIdle() = %v, Err() = %v; want nil and an error", err, p.Err())
	}
	p.config.Set(&config.Snapshot{Site: watchdogConfig(time.Minute)})
	if err := p.Err(); err != nil {
		t.Errorf("with a configured timeout of 1m, Err() = %v; want nil", err)
	}
}
