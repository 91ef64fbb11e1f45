package recorder

import (
	"context"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
)

const (
	// takeOverDelay is how long after the end of an event another host checks whether the leader knows that event.
	takeOverDelay = settleTime + time.Second
	// maxBacklog is the maximum number of events in one request about the backlog.
	maxBacklog = 256
)

// backlog holds the events that have no record yet. It is lost with the daemon, and a daemon does not know the events
// from before its start. During an update, the leader is often such a daemon.
type backlog struct {
	mu      sync.Mutex
	waiting []event
	writing map[string]bool // by event.key
}

// edit replaces the waiting events by the result of change.
func (b *backlog) edit(change func([]event) []event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting = change(b.waiting)
}

// endedBefore returns the keys of the oldest waiting events that ended at or before t.
func (b *backlog) endedBefore(t time.Duration) (keys []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range b.waiting {
		if e.ended <= t && len(keys) < maxBacklog {
			keys = append(keys, e.key)
		}
	}
	return keys
}

// begin starts to write the records of the waiting events with the given keys.
func (r *Recorder) begin(keys []string) {
	b := &r.backlog
	b.edit(func(waiting []event) []event {
		return slices.DeleteFunc(waiting, func(e event) bool {
			if !slices.Contains(keys, e.key) {
				return false
			}
			if b.writing == nil {
				b.writing = map[string]bool{}
			}
			b.writing[e.key] = true
			// The record of a failover is written only after the guest has had time to boot.
			r.tasks.Go(func(ctx context.Context) {
				r.record(ctx, e)
				b.mu.Lock()
				defer b.mu.Unlock()
				delete(b.writing, e.key)
			})
			return true
		})
	})
}

// Backlog handles api.PeerRecordBacklog.
func (r *Recorder) Backlog(_ context.Context, q api.BacklogRequest) (a api.BacklogAnswer, err error) {
	if len(q.Events) > maxBacklog {
		return a, api.Refusef("malformed", "the request names too many events")
	}
	b := &r.backlog
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, key := range q.Events {
		if b.writing[key] || r.Store.HasEvent(key) {
			a.Taken = append(a.Taken, key)
		} else if slices.ContainsFunc(b.waiting, func(e event) bool { return e.key == key }) {
			a.Waiting = append(a.Waiting, key)
		}
	}
	return a, nil
}

// takeOver writes the records of overdue events that no other host is going to write, until ctx ends.
func (r *Recorder) takeOver(ctx context.Context) {
	for clock.Pause(ctx, time.Second) {
		r.begin(r.orphans(ctx, r.backlog.endedBefore(clock.Now()-takeOverDelay)))
	}
}

// orphans returns the events, out of keys, whose records this host must write although it is not the leader. The leader
// must answer that it does not know them. Of the other hosts that know an event, the first by name writes its record.
func (r *Recorder) orphans(ctx context.Context, keys []string) []string {
	leader := r.Leader()
	if leader == "" || leader == r.Self {
		return nil
	}
	for _, host := range r.Others() {
		if len(keys) == 0 {
			break
		}
		bounded, cancel := context.WithTimeout(ctx, peerTimeout)
		a, err := api.PeerRecordBacklog.Call(bounded, r.Peer(host), api.BacklogRequest{Events: keys})
		if cancel(); err != nil && host == leader {
			return nil
		}
		keys = slices.DeleteFunc(keys, func(key string) bool {
			return slices.Contains(a.Taken, key) || (host == leader || host < r.Self) && slices.Contains(a.Waiting, key)
		})
	}
	return keys
}
