package fencing

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/holder"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/ha/agent"
)

// testTimeout is the configured timeout of the tests' watchdogs.
const testTimeout = 4 * time.Second

var leased = agent.Permit{Until: time.Hour, Timeout: testTimeout, MaxTimeout: testTimeout}

// fakeHolder replaces the process that holds the watchdog. It answers every request with a preset status.
type fakeHolder struct {
	status holder.Status
	err    error
	hang   string
}

func (h *fakeHolder) renew(p agent.Permit, hang string) (holder.Status, error) {
	h.status.Permit, h.hang = p, hang
	return h.status, h.err
}

func petting() *fakeHolder {
	return &fakeHolder{status: holder.Status{Petting: true, Timeout: testTimeout, Guards: time.Hour}}
}

func watchdogConfig(timeout time.Duration) config.Site {
	return config.Site{Timing: config.Timing{WatchdogTimeoutMs: int(timeout.Milliseconds())}}
}

func newTestWatchdog(renew Renewer, log *bytes.Buffer) *Watchdog {
	return NewWatchdog(renew, config.NewLive(watchdogConfig(testTimeout)),
		alarm.NewRegistry("host-a", slog.New(slog.DiscardHandler)), slog.New(slog.NewTextHandler(log, nil)))
}

// give submits a permission to pet the watchdog, and delivers it synchronously to the fake watchdog process.
func give(p *Watchdog, permit agent.Permit) agent.WatchdogPetted {
	p.Submit(permit)
	return p.sendNewest()
}

func TestNoGuestStartsBeforeFirstPet(t *testing.T) {
	h := petting()
	p := newTestWatchdog(h.renew, new(bytes.Buffer))
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := p.MayStart(ctx); err == nil || !strings.Contains(err.Error(), "not armed") {
		t.Errorf("MayStart() before the first pet = %v; want that the watchdog is not armed", err)
	}
	if got, want := give(p, leased), (agent.WatchdogPetted{NotAfter: time.Hour, Timeout: testTimeout}); got != want {
		t.Errorf("event = %+v; want %+v", got, want)
	}
	if err := p.MayStart(context.Background()); err != nil {
		t.Errorf("MayStart() after the first pet = %v; want nil", err)
	}
	for _, *h = range []fakeHolder{{status: holder.Status{Err: "input/output error"}}, {err: errors.New("no holder")}} {
		if give(p, leased); p.MayStart(context.Background()) == nil || p.Err() == nil {
			t.Errorf("MayStart() or Err() with the holder %+v = nil; want errors", *h)
		}
	}
	*h = *petting()
	if give(p, leased); p.Err() != nil {
		t.Errorf("Err() after the next pet = %v; want nil", p.Err())
	}
}

func TestHostWithoutWatchdogConfirmsAtOnce(t *testing.T) {
	p := newTestWatchdog(HolderOf(config.Host{}, ""), new(bytes.Buffer))
	if got := give(p, leased); got.Timeout != testTimeout || got.NotAfter != leased.Until {
		t.Errorf("event = %+v; want the end and the timeout of the permit", got)
	}
	if err := errors.Join(p.ArmIdle(leased), p.MayStart(context.Background()), p.Err()); err != nil {
		t.Errorf("a witness without a watchdog: %v; want nil", err)
	}
}

func TestWithheldPetIsLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	h := &fakeHolder{status: holder.Status{Why: "no lease"}}
	p := newTestWatchdog(h.renew, &log)
	for _, *h = range []fakeHolder{*h, *h, *petting(), *petting()} {
		give(p, leased)
	}
	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	if len(lines) != 2 || !strings.Contains(lines[0], "no lease") || !strings.Contains(lines[1], "is petted") {
		t.Errorf("log = %q; want the reason once, then one line about the successful pet", lines)
	}
}

func TestHangReachesTheHolder(t *testing.T) {
	h := petting()
	p := newTestWatchdog(h.renew, new(bytes.Buffer))
	p.Hang("a drill by eva")
	if give(p, leased); h.hang != "a drill by eva" {
		t.Errorf("the holder got the reason %q; want that of the drill", h.hang)
	}
}

// The daemon must still start with an unsuitable watchdog timeout, so that it can receive a corrected configuration.
func TestSlowWatchdogBlocksLeaseButNotStart(t *testing.T) {
	h := petting()
	h.status.Timeout = time.Minute
	p := newTestWatchdog(h.renew, new(bytes.Buffer))
	if err := p.ArmIdle(agent.Permit{Timeout: testTimeout}); err != nil || p.Err() == nil {
		t.Fatalf("ArmIdle() = %v, Err() = %v; want nil and an error", err, p.Err())
	}
	if alarms := p.alarms.List(); len(alarms) != 1 || !alarms[0].Is(api.AlarmWatchdogTimeout) {
		t.Errorf("alarms = %v; want one about the timeout", alarms)
	}
	if give(p, agent.Permit{Timeout: testTimeout, MaxTimeout: time.Minute}); p.Err() != nil {
		t.Errorf("under a lease that covers 1m, Err() = %v; want nil", p.Err())
	}
	give(p, leased)
	p.config.Set(&config.Snapshot{Site: watchdogConfig(time.Minute)})
	if err := p.Err(); err != nil {
		t.Errorf("with a configured timeout of 1m, Err() = %v; want nil", err)
	}
}
