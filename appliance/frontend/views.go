package frontend

import (
	"context"
	"sync"
	"time"

	"bumpless/appliance/api"
)

// Snapshot is a view and its age. The zero value stands for the time before the first view.
type Snapshot struct {
	// View is nil before the first view has arrived.
	*api.View
	// Fresh is true if the view was younger than api.ViewLifetime when the snapshot was taken. Otherwise nothing in
	// the view may be shown as healthy.
	Fresh bool
	// MadeAt is when the daemon made the view.
	MadeAt time.Time
}

// Views holds the newest view. It is safe for concurrent use.
type Views struct {
	mu      sync.Mutex
	view    *api.View
	madeAt  time.Time
	changed chan struct{} // closed and replaced for each view
}

// NewViews returns Views without a view.
func NewViews() *Views { return &Views{changed: make(chan struct{})} }

// Set replaces the view with a view that was made just now.
func (v *Views) Set(view api.View) { v.set(view, 0) }

func (v *Views) set(view api.View, age time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.view, v.madeAt = &view, time.Now().Add(-age)
	close(v.changed)
	v.changed = make(chan struct{})
}

// Current returns the newest view.
func (v *Views) Current() Snapshot {
	s, _ := v.current()
	return s
}

func (v *Views) current() (Snapshot, <-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return Snapshot{v.view, v.view != nil && time.Since(v.madeAt) < api.ViewLifetime, v.madeAt}, v.changed
}

// Next waits until there is a newer view than previous, or until previous is no longer fresh. It returns the current
// snapshot, or false if ctx ends first. A slow caller skips views.
func (v *Views) Next(ctx context.Context, previous Snapshot) (Snapshot, bool) {
	for ctx.Err() == nil {
		s, changed := v.current()
		if s.View != previous.View || s.Fresh != previous.Fresh {
			return s, true
		}
		var expired <-chan time.Time
		if s.Fresh {
			expired = time.After(api.ViewLifetime - time.Since(s.MadeAt))
		}
		select {
		case <-changed:
		case <-expired:
		case <-ctx.Done():
		}
	}
	return previous, false
}
