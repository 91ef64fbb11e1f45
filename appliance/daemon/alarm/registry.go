// Package alarm keeps the alarms that are active on this host. The catalogue of alarms is in package api.
//
// A part of the daemon that detects a condition calls Registry.Set. A condition that must be polled is a Source,
// which Registry.Watch reads.
package alarm

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
)

// Registry holds the active alarms, and logs each one when it is raised and cleared. It is safe for concurrent use.
type Registry struct {
	host string
	log  *slog.Logger

	mu           sync.Mutex
	bySource     map[string][]api.Alarm
	active       map[key]api.Alarm   // bySource, merged
	received     map[string]received // by host
	contributors []func(*api.HostReport)
}

// key identifies an alarm for as long as its condition lasts.
type key struct {
	id      api.AlarmID
	subject api.Subject
}

// NewRegistry returns an empty registry for the named host.
func NewRegistry(host string, log *slog.Logger) *Registry {
	return &Registry{host: host, log: log, bySource: map[string][]api.Alarm{}, received: map[string]received{}}
}

// Set replaces all alarms of a source, which is any name that only the caller uses. Without alarms, it clears them.
//
// An alarm whose subject names no host, group or guest is about this host. An alarm that was already active keeps
// its start time; a new one starts now, unless its SinceMs is set. Alarms with the same id and subject become one.
func (r *Registry) Set(source string, alarms ...api.Alarm) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(alarms) == 0 {
		delete(r.bySource, source)
	} else {
		r.bySource[source] = slices.Clone(alarms)
	}
	before := r.active
	r.active = r.merge()
	for _, a := range sorted(r.active) {
		k := key{a.ID, a.Subject}
		old, wasActive := before[k]
		a.SinceMs = cmp.Or(old.SinceMs, a.SinceMs, time.Now().UnixMilli())
		r.active[k] = a
		if !wasActive || old.Priority != a.Priority {
			r.log.Warn("alarm raised", "id", a.ID, "subject", a.Subject.String(), "priority", a.Priority, "text",
				a.Text)
		}
	}
	for _, a := range sorted(before) {
		if _, active := r.active[key{a.ID, a.Subject}]; !active {
			r.log.Info("alarm cleared", "id", a.ID, "subject", a.Subject.String(), "text", a.Text)
		}
	}
}

// merge returns the alarms of all sources, one for each id and subject.
func (r *Registry) merge() map[key]api.Alarm {
	merged := map[key]api.Alarm{}
	for _, source := range slices.Sorted(maps.Keys(r.bySource)) {
		for _, a := range r.bySource[source] {
			if a.Subject.Host == "" && a.Subject.Group == "" && a.Subject.Guest == "" {
				a.Subject.Host = r.host
			}
			k := key{a.ID, a.Subject}
			if first, duplicate := merged[k]; duplicate {
				a.Text = first.Text + "; " + a.Text
				a.Priority = api.Priorities[min(rank(first), rank(a))]
			}
			merged[k] = a
		}
	}
	return merged
}

// List returns the active alarms, sorted by priority, id and subject. The result is never nil.
func (r *Registry) List() []api.Alarm {
	r.mu.Lock()
	defer r.mu.Unlock()
	return sorted(r.active)
}

func sorted(alarms map[key]api.Alarm) []api.Alarm {
	list := slices.AppendSeq([]api.Alarm{}, maps.Values(alarms))
	slices.SortFunc(list, func(a, b api.Alarm) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.ID, b.ID),
			cmp.Compare(a.Subject.String(), b.Subject.String()))
	})
	return list
}

// rank returns the index of the alarm's priority in api.Priorities. An unknown priority ranks first.
func rank(a api.Alarm) int { return max(0, slices.Index(api.Priorities, a.Priority)) }
