// Package alarm keeps the alarms of this host and the reports of the other hosts. The catalogue of alarms is in package
// api, and the rules that turn conditions into the site's list are in package annunciator.
//
// A part of the daemon that detects a condition calls Registry.Set. A condition that must be polled is a Source,
// which Registry.Watch reads.
package alarm

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/monitor/alarm/annunciator"
	"bumpless/ha/replicated"
)

// Registry holds the alarms of this host and the reports of the other hosts. It is safe for concurrent use.
type Registry struct {
	host string
	log  *slog.Logger

	mu             sync.Mutex
	bySource       map[string][]api.Alarm
	delays         annunciator.Delays
	received       map[string]received // by host
	contributors   []func(*api.HostReport)
	omittedSinceMs int64
	logged         map[replicated.AlarmKey]api.Alarm
	changed        chan struct{}
}

// NewRegistry returns an empty registry for the named host.
func NewRegistry(host string, log *slog.Logger) *Registry {
	return &Registry{
		host: host, log: log, bySource: map[string][]api.Alarm{}, received: map[string]received{},
		changed: make(chan struct{}, 1),
	}
}

// Changed returns a channel that has a value after an alarm of any host was raised or cleared. It serves one reader.
func (r *Registry) Changed() <-chan struct{} { return r.changed }

// announce signals a change unless the two lists have the same alarms.
func (r *Registry) announce(before, after []api.Alarm) {
	if !slices.EqualFunc(before, after, func(a, b api.Alarm) bool { return a.Key() == b.Key() }) {
		select {
		case r.changed <- struct{}{}:
		default:
		}
	}
}

// Set replaces all conditions of a source, which is any name that only the caller uses. Without alarms, it clears them.
// The catalogue's delays apply, and a latched alarm stands even after its condition is cleared.
//
// An alarm whose subject names no host, group or guest is about this host, unless it is site-wide. An alarm that was
// already active keeps its start time; a new one starts now, unless its SinceMs is set. Alarms with the same id and
// subject become one. An id outside the catalogue is replaced with api.AlarmUnclassified.
func (r *Registry) Set(source string, alarms ...api.Alarm) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(alarms) == 0 {
		delete(r.bySource, source)
	} else {
		r.bySource[source] = slices.Clone(alarms)
	}
	r.update()
}

// Latch raises an alarm for an event that is already over. The alarm is latched: it stays although no condition holds.
func (r *Registry) Latch(a api.Alarm) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.update(a)
	r.update()
}

// update recomputes the alarms from the conditions of all sources and the given conditions. r.mu must be held.
func (r *Registry) update(conditions ...api.Alarm) {
	for _, source := range slices.Sorted(maps.Keys(r.bySource)) {
		conditions = append(conditions, r.bySource[source]...)
	}
	for i, a := range conditions {
		if !a.ID.Known() {
			conditions[i] = api.NewAlarm(api.AlarmUnclassified, a.Subject, fmt.Sprintf("%s (id %q)", a.Text, a.ID))
			conditions[i].Priority = a.Priority
		}
		if a.Subject.Host == "" && a.Subject.Group == "" && a.Subject.Guest == "" && !a.ID.Type().SiteWide {
			conditions[i].Subject.Host = r.host
		}
	}
	before := r.delays.Alarms()
	r.delays = r.delays.Update(time.Now(), conditions)
	r.announce(before, r.delays.Alarms())
}

// List returns the alarms that this host raises, sorted by priority, id and subject. Latched is set in those that must
// still be saved in the cluster state. The result is never nil.
func (r *Registry) List() []api.Alarm {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.update()
	return r.delays.Alarms()
}

// Saved records that alarm a, which must outlast its fault condition, is now stored in the cluster state. a must come
// from the result of List.
func (r *Registry) Saved(a api.Alarm) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.delays = r.delays.Saved(a)
}

// Log logs how the site's alarms have changed since the previous call.
func (r *Registry) Log(list []annunciator.Entry) {
	active := map[replicated.AlarmKey]api.Alarm{}
	for _, e := range list {
		active[e.Key()] = e.Alarm
	}
	r.mu.Lock()
	before := r.logged
	r.logged = active
	r.mu.Unlock()
	for _, a := range list {
		if old, wasActive := before[a.Key()]; !wasActive || old.Priority != a.Priority || old.Count < a.Count {
			r.log.Warn("alarm raised", "id", a.ID, "subject", a.Subject.String(), "priority", a.Priority,
				"hidden_by", a.HiddenBy, "text", a.Text)
		}
	}
	for key, a := range before {
		if _, still := active[key]; !still {
			r.log.Info("alarm cleared", "id", a.ID, "subject", a.Subject.String(), "text", a.Text)
		}
	}
}
