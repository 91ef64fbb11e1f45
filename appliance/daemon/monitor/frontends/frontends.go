// Package frontends runs the front ends of package frontend as unprivileged child processes. It opens what they may not
// open themselves, passes their requests to the Mux, and replaces a process that ends or whose settings change.
//
// Each front end has one file with its Spec.
package frontends

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/evidence/outbox"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/frontend"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/host/lan"
	"bumpless/ha/replicated"
)

// Deps are the dependencies of the front ends.
type Deps struct {
	Log    *slog.Logger
	Config *config.Live
	Self   string
	Alarms *alarm.Registry
	// AuthenticateWeb is the method of the daemon's api.Mux.
	AuthenticateWeb func(token string, r *api.Route) (api.Caller, error)
	// AuthenticateCertificate is the method Authenticate of the daemon's rpc.Server.
	AuthenticateCertificate func(*x509.Certificate) (api.Caller, error)

	Outbox      *outbox.Outbox
	Revocations func() replicated.Revocations
}

// Specs returns all front ends.
func Specs(d Deps) []Spec {
	return []Spec{
		enrolSpec(),
		webSpec(d),
		metricsSpec(d), snmpSpec(d),
		syslogSpec(d),
		webhookSpec(d),
		contactSpec(),
		mmsSpec(d), gooseSpec(),
	}
}

// Spec describes one front end.
type Spec struct {
	// Name is the name of the front end's child.Program, and the component of its alarm.
	Name string
	// Settings returns the settings of the process, which must encode as JSON. It is called after each change of the
	// configuration and once per settingsInterval, and may read files. A new result restarts the process.
	Settings func(site config.Site, host config.Host) (settings any, enabled bool, err error)
	// Ports returns the ports on which the process listens. It may be nil. A front end with ports runs only on a host
	// with a management address.
	Ports func(site config.Site) []config.ListenPort
	// Open returns further files for a new process. It may be nil. The daemon closes its own descriptors as soon as the
	// process has started.
	Open func(site config.Site, host config.Host) ([]*os.File, error)
	// Authenticate returns the user for whom the process sends a request with a token that is not empty. The process is
	// not trusted. If Authenticate is nil, the process can only follow the view.
	Authenticate func(token string, r *api.Route) (api.Caller, error)
	// NoAlarms is true if the front end shows no alarms, so that a test alarm does not wait for it.
	NoAlarms bool
	// Delivers reports whether the process calls frontend.Env.Tested, so that a test alarm has not passed when it is
	// taken. It may be nil.
	Delivers func() bool
	// Deadline, unless it is 0, is the longest time between two calls of frontend.Env.Alive. The daemon then kills the
	// process.
	Deadline time.Duration
}

const (
	// settingsInterval is the longest time until a front end uses a replaced key or certificate file.
	settingsInterval = 10 * time.Second
	// The pause before a new process doubles from minRestartDelay to maxRestartDelay while processes keep ending early.
	minRestartDelay, maxRestartDelay = 250 * time.Millisecond, 8 * time.Second
	// stableAfter is how long a new process must run until the failure of its predecessor no longer counts.
	stableAfter = 2 * time.Second
	// startTimeout is the longest time until the first sign of life of a process with a Deadline.
	startTimeout = 30 * time.Second
)

// Runner runs one front end.
type Runner struct {
	Deps
	Spec
	Mux *api.Mux

	mu                sync.Mutex
	failure, reported string // why no process runs, and the problem that the running process reports
	enabled           bool
	tests             []frontend.Test // the newest reports of the process
}

// setup is everything on which a process depends.
type setup struct {
	Settings json.RawMessage
	Address  string
	Ports    []config.ListenPort
	// Interface is the index of the interface that has the address. Sockets are bound to it.
	Interface int
}

// Run keeps a process running while the configuration enables the front end, until ctx ends.
func (r *Runner) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changes, delay := r.Config.Watch(ctx), clock.Backoff{Min: minRestartDelay, Max: maxRestartDelay}
	<-changes
	for ctx.Err() == nil {
		site := r.Config.Current().Site
		s, err := r.prepare(site)
		r.mu.Lock()
		r.enabled = s != nil || err != nil
		r.mu.Unlock()
		if s == nil && err == nil {
			r.setAlarm(func() { r.failure = "" })
			select { // a file cannot enable a front end, so a disabled front end needs no timer
			case <-changes:
			case <-ctx.Done():
			}
			continue
		}
		began := time.Now()
		if err == nil {
			err = r.serve(ctx, site, s, changes)
		}
		if time.Since(began) > maxRestartDelay || err == nil {
			delay.Reset()
		}
		if err != nil {
			r.fail(err)
			select {
			case <-changes:
			case <-time.After(delay.Next()):
			}
		}
	}
	return nil
}

// prepare returns the setup of the process, or nil if the front end is off on this host.
func (r *Runner) prepare(site config.Site) (*setup, error) {
	host, _ := site.Host(r.Self) // a removed host has no address, and no settings of its own
	var s setup
	if r.Ports != nil {
		s.Ports = r.Ports(site)
	}
	if len(s.Ports) > 0 {
		if s.Address = host.Management.Address; s.Address == "" {
			return nil, nil
		}
	}
	settings, enabled, err := r.Settings(site, host)
	if err != nil || !enabled {
		return nil, err
	}
	if s.Address != "" {
		if s.Interface = lan.InterfaceIndex(s.Address); s.Interface == 0 {
			return nil, fmt.Errorf("the host does not have its management address %s", s.Address)
		}
	}
	s.Settings, err = json.Marshal(settings)
	return &s, err
}

// serve runs one process. It returns nil when ctx ends or the setup changes, and otherwise why the process has failed.
func (r *Runner) serve(ctx context.Context, site config.Site, s *setup, changes <-chan *config.Snapshot) error {
	p, err := r.start(site, s)
	if err != nil {
		return err
	}
	defer r.setAlarm(func() { r.reported = "" })
	r.Log.Info("front end started", "name", r.Name, "pid", p.PID())
	stable := time.After(stableAfter)
	var hung <-chan time.Time
	if r.Deadline > 0 {
		hung = time.After(startTimeout)
	}
	check := time.After(time.Until(clock.NextTick(settingsInterval)))
	for {
		select {
		case <-ctx.Done():
			_ = p.stop() // the error only states that the process was killed
			return nil
		case <-p.ended:
			return fmt.Errorf("its process has ended: %w", p.stop())
		case <-p.alive:
			if r.Deadline > 0 {
				hung = time.After(r.Deadline)
			}
			continue
		case <-hung:
			return fmt.Errorf("its process has hung: %w", p.stop())
		case <-stable:
			r.setAlarm(func() { r.failure = "" })
			continue
		case <-changes:
		case <-check:
			check = time.After(time.Until(clock.NextTick(settingsInterval)))
		}
		if next, err := r.prepare(r.Config.Current().Site); err != nil || !s.equal(next) {
			_ = p.stop() // as above
			return err
		}
	}
}

func (s *setup) equal(other *setup) bool {
	a, errA := json.Marshal(s)
	b, errB := json.Marshal(other)
	return errors.Join(errA, errB) == nil && bytes.Equal(a, b)
}

func (r *Runner) fail(err error) {
	r.setAlarm(func() {
		if r.failure != err.Error() {
			r.Log.Warn("front end failed", "name", r.Name, "error", err)
		}
		r.failure = err.Error()
	})
}

// setAlarm calls change, which modifies r.failure or r.reported, and then raises or clears the front end's alarm.
func (r *Runner) setAlarm(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	var alarms []api.Alarm
	for _, problem := range []string{r.failure, r.reported} {
		if problem != "" && alarms == nil {
			alarms = append(alarms, api.NewAlarm(api.AlarmFrontendFailed, api.Subject{Component: r.Name},
				fmt.Sprintf("the front end %s of host %s does not work: %s", r.Name, r.Self, problem)))
		}
	}
	r.Alarms.Set("front end "+r.Name, alarms...)
}
