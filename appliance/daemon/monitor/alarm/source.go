package alarm

import (
	"context"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
)

// Source is something that is polled for alarms.
type Source interface {
	Name() string
	// Read returns all alarms of the source that are active now. Calls never overlap.
	// An error means that the source itself cannot be read.
	Read(ctx context.Context) ([]api.Alarm, error)
}

// Schedule defines when a Source is polled.
type Schedule struct {
	First    time.Duration // delay before the first reading
	Interval time.Duration // longest delay between the end of one reading and the start of the next
	Timeout  time.Duration // timeout of one reading, after which the source counts as hung
}

// Watch polls s until ctx ends, and returns then even if s hangs. While s hangs, its last alarms stay active.
func (r *Registry) Watch(ctx context.Context, s Source, t Schedule) {
	var last []api.Alarm
	for more := clock.Pause(ctx, t.First); more; more = clock.Tick(ctx, t.Interval) {
		reading := startRead(ctx, s, t.Timeout)
		select {
		case last = <-reading:
		case <-time.After(t.Timeout + limitGrace):
			last = slices.DeleteFunc(last, func(a api.Alarm) bool { return a.ID == api.AlarmSourceUnreadable })
			r.Set(s.Name(), append(last, unreadable(s, fmt.Sprintf("it has not answered within %v", t.Timeout)))...)
			select {
			case last = <-reading: // the result of a Read call is used even if it arrives after the timeout
			case <-ctx.Done():
			}
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return
		}
		r.Set(s.Name(), last...)
	}
}

// limitGrace is the extra time that a source gets to return after its context has expired.
const limitGrace = 100 * time.Millisecond

// startRead reads s on its own goroutine, so that a source that hangs blocks nothing else.
func startRead(ctx context.Context, s Source, limit time.Duration) <-chan []api.Alarm {
	reading := make(chan []api.Alarm, 1)
	go func() {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		list, err := s.Read(ctx)
		if err != nil {
			list = append(list, unreadable(s, api.ErrorText(err)))
		}
		reading <- list
	}()
	return reading
}

func unreadable(s Source, reason string) api.Alarm {
	return api.NewAlarm(api.AlarmSourceUnreadable, api.Subject{Component: s.Name()},
		"cannot monitor "+s.Name()+": "+reason)
}
