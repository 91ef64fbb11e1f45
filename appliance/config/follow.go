package config

import (
	"context"
	"reflect"
)

// Host returns the current configuration of the named host. For a host that is not in the
// configuration, only Name is set.
func (l *Live) Host(name string) Host {
	h, _ := l.Current().Host(name)
	h.Name = name
	return h
}

// Follow calls run with the part of the configuration that part selects. When that part changes
// (by reflect.DeepEqual), Follow cancels run's context, waits for run to return, and calls it with the
// new value. If run returns nil by itself, Follow waits for the next change.
//
// Follow returns nil after ctx has ended and run has returned. It returns at once if run fails.
func Follow[T any](ctx context.Context, l *Live, part func(*Snapshot) T, run func(context.Context, T) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changes := l.Watch(ctx)
	for ctx.Err() == nil {
		value := part(l.Current())
		current, outdate := context.WithCancel(ctx)
		watched := make(chan struct{})
		go func() {
			defer close(watched)
			defer outdate()
			for range changes {
				if !reflect.DeepEqual(part(l.Current()), value) {
					return
				}
			}
		}()
		err := run(current, value)
		if err != nil && current.Err() == nil {
			cancel()
			<-watched
			return err
		}
		<-watched
	}
	return nil
}
