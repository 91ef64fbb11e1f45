// Package auditor runs a host's audit trail. The Mux enters the requests. The auditor enters the rest, and keeps the
// trail:
//
//	auditor.go   the alarms, and the file that saves how far each task has come
//	follow.go    changes of the configuration, this host's events, and the entries of an appliance's console
//	check.go     searches, verification, and the newest entry of each host
//
// No other part of the daemon waits for the auditor.
package auditor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

// Deps are the dependencies of an Auditor.
type Deps struct {
	Log           *slog.Logger
	Self, Release string
	Config        *config.Live
	Alarms        *alarm.Registry
	// ConsoleDir is api.ConsoleTrailDir.
	ConsoleDir string
	State      func() replicated.State
	Others     func() []string
	Peer       func(host string) api.Conn
	// Machine identifies this host's hardware.
	Machine func() string
}

// Auditor keeps the trail of one host.
type Auditor struct {
	Deps
	Trail *trail.Trail
	// AlarmTrail has the entries of the category trail.Alarm. Set it before the first request.
	AlarmTrail *trail.Trail
	path       string // of the progress

	mu       sync.Mutex
	progress progress
}

// progress is saved outside the trail's directory. If it is lost, some entries are made twice.
type progress struct {
	// LogID is the Raft log that Revision and Index refer to, and Replaced lists its predecessors.
	LogID    string   `json:"log_id"`
	Replaced []string `json:"replaced"`
	Revision uint64   `json:"revision"`
	Index    uint64   `json:"index"`
	// Console is the number of the last entry that was copied from the console's trail.
	Console uint64 `json:"console"`
	// Own is the newest entry of this host, and Heads has that entry of the other hosts.
	Own   trail.Head               `json:"own"`
	Heads map[string]api.AuditHead `json:"heads"`
	// Problems is the result of the last verification.
	Problems []string `json:"problems"`
}

// New opens the trail in the state directory, and enters the start of the daemon. It does not fail.
func New(d Deps) *Auditor {
	dir := d.Config.Current().StateDir
	a := &Auditor{
		Deps: d, Trail: trail.Open(filepath.Join(dir, "audit"), d.Self, trail.Capacity),
		path: filepath.Join(dir, "audit.json"),
	}
	b, err := os.ReadFile(a.path)
	if err == nil {
		err = json.Unmarshal(b, &a.progress)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.Log.Warn("cannot read the progress of the audit trail; some entries will be repeated", "error", err)
	}
	if a.progress.Heads == nil {
		a.progress.Heads = map[string]api.AuditHead{}
	}
	if holds, err := a.Trail.Holds(a.progress.Own); err == nil && !holds { // Read reports the error
		a.reportMissing(d.Self, a.progress.Own)
	}
	a.enter(trail.Entry{
		Category: trail.System, Action: "daemon/start", Result: trail.Done,
		Details: map[string]string{"version": d.Release},
	})
	return a
}

// enter adds an action of this host. Users can cause such actions, so the host has an allowance for each category.
func (a *Auditor) enter(e trail.Entry) {
	e.User, e.Role = a.Self, replicated.RoleHost
	a.Trail.Add(e, trail.Source{Name: a.ownSource(e.Category)})
}

func (a *Auditor) ownSource(c trail.Category) string { return fmt.Sprintf("%s (%s)", a.Self, c) }

// update calls change with the progress locked.
func (a *Auditor) update(change func(*progress)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.progress)
}

// Run writes the trail and follows the cluster state until ctx ends. It then enters the stop of the daemon.
func (a *Auditor) Run(ctx context.Context) {
	writing, stop := context.WithCancel(context.WithoutCancel(ctx))
	var writer sync.WaitGroup
	writer.Go(func() { a.Trail.Run(writing) })
	var saved string
	var console consoleFiles
	for running := true; running; {
		running = clock.Tick(ctx, time.Second)
		a.follow(a.State())
		a.copyConsole(&console)
		if !running {
			a.enter(trail.Entry{Category: trail.System, Action: "daemon/stop", Result: trail.Done})
		}
		saved = a.save(saved)
	}
	stop()
	writer.Wait()
}

// save writes the progress unless it equals saved, and returns what the file contains. It writes nothing while the
// trail cannot be written, so that the next daemon makes the lost entries again.
func (a *Auditor) save(saved string) string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	before := a.Trail.Status().Last
	a.Trail.Flush(ctx)
	stored := a.Trail.Status().Stored
	if stored.Number < before.Number {
		return saved
	}
	var b []byte
	a.update(func(p *progress) {
		p.Own = stored
		b, _ = json.Marshal(p) // it has only strings and numbers
	})
	if string(b) == saved {
		return saved
	}
	if err := atomicfile.Write(a.path, b, 0o600); err != nil {
		a.Log.Debug("cannot save the progress of the audit trail", "error", err) // the trail's alarm covers the disk
		return saved
	}
	return string(b)
}

// Name implements alarm.Source.
func (*Auditor) Name() string { return "the audit trail" }

// Read implements alarm.Source.
func (a *Auditor) Read(ctx context.Context) (alarms []api.Alarm, _ error) {
	raise := func(id api.AlarmKind, component, format string, args ...any) {
		alarms = append(alarms, api.NewAlarm(id, api.Subject{Component: component}, fmt.Sprintf(format, args...)))
	}
	a.Trail.Flush(ctx)
	s := a.Trail.Status()
	if err := cmp.Or(s.Err, ctx.Err()); err != nil {
		raise(api.AlarmAuditUnwritable, "", "the audit trail cannot be written; guests are not affected: %v", err)
	} else if s.NearlyFull {
		raise(api.AlarmAuditNearlyFull, "", "the audit trail uses %d of %d MiB", s.Bytes>>20, s.Capacity>>20)
	}
	for _, source := range s.Flooded {
		if source == a.ownSource(trail.System) {
			continue // the events follow from commands and faults, which are reported themselves
		}
		source = cmp.Or(source, "unauthenticated callers")
		raise(api.AlarmAuditFlooded, fmt.Sprintf("%.60s", source),
			"too many audit entries are caused by %s, so similar entries are counted", source)
	}
	return alarms, nil
}
