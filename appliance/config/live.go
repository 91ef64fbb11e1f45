package config

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// Snapshot is one version of the site's configuration as a daemon uses it. Callers must not modify it.
type Snapshot struct {
	// Site has the settings, the hosts and the newest definition of every guest. Its Revision is 0
	// until the host has received the configuration from the cluster.
	Site
	// Running has, by guest name, the older definition of each guest that was changed while it ran.
	Running map[string]Guest
}

// Instances returns the definition that each guest's instances use: the older definition if the guest was changed while
// running and has not been restarted yet, and otherwise the newest. The source and the destination of a move must both
// use this definition, so that their virtual hardware matches.
func (s *Snapshot) Instances() []Guest {
	guests := slices.Clone(s.Guests)
	for i, g := range guests {
		if older, ok := s.Running[g.Name]; ok {
			guests[i] = older
		}
	}
	return guests
}

// Live publishes the current Snapshot to the parts of a daemon. Package daemon/cluster/siteconfig is its only
// writer outside of tests. It is safe for concurrent use.
type Live struct {
	current atomic.Pointer[Snapshot]

	mu       sync.Mutex
	watchers map[chan *Snapshot]struct{}
}

// NewLive returns a Live that holds site as revision 0.
func NewLive(site Site) *Live {
	l := &Live{watchers: map[chan *Snapshot]struct{}{}}
	l.current.Store(&Snapshot{Site: site})
	return l
}

// Current returns the newest Snapshot. It never blocks and never returns nil.
func (l *Live) Current() *Snapshot { return l.current.Load() }

// Set replaces the Snapshot and notifies the watchers. It never waits for a watcher.
func (l *Live) Set(s *Snapshot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current.Store(s)
	for w := range l.watchers {
		select {
		case <-w: // discard the previous snapshot, which the watcher has not read yet
		default:
		}
		w <- s
	}
}

// Watch returns a channel that delivers the current Snapshot and then each new one. A slow receiver
// skips to the newest. The channel is closed when ctx ends.
func (l *Live) Watch(ctx context.Context) <-chan *Snapshot {
	w := make(chan *Snapshot, 1)
	l.mu.Lock()
	defer l.mu.Unlock()
	w <- l.Current()
	l.watchers[w] = struct{}{}
	context.AfterFunc(ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.watchers, w)
		close(w)
	})
	return w
}
