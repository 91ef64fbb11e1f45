package drill

import (
	"sync"

	"bumpless/appliance/api"
)

// Approvals holds the drills on this host that are waiting for approval by a second user.
type Approvals struct {
	mu      sync.Mutex
	waiting map[string]*Waiting // by ID
}

// Waiting is a drill request that is waiting for approval.
type Waiting struct {
	ID      string
	By      api.Caller // the user who requested the drill
	Request api.DrillRequest
	// Approved receives the approving user, at most once.
	Approved chan api.Caller
}

// Ask registers a drill request as waiting for approval. The caller must call End afterwards.
func (a *Approvals) Ask(id string, by api.Caller, r api.DrillRequest) *Waiting {
	w := &Waiting{ID: id, By: by, Request: r, Approved: make(chan api.Caller, 1)}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting == nil {
		a.waiting = map[string]*Waiting{}
	}
	a.waiting[w.ID] = w
	return w
}

// End withdraws a waiting drill request, so that it can no longer be approved.
func (a *Approvals) End(w *Waiting) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.waiting, w.ID)
}

// Lookup returns the waiting drill with the given ID for approval by the given user. Users cannot approve their own
// drills. They are compared by name, so using another certificate or role makes no difference.
func (a *Approvals) Lookup(id string, by api.Caller) (*Waiting, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	w, waits := a.waiting[id]
	switch {
	case !waits:
		return nil, api.Refusef("not-found",
			"no drill %.20q is waiting for approval: it has started, timed out, or was cancelled", id)
	case w.By.Name == by.Name:
		return nil, api.Refusef("not-approved", "%s requested the drill, so a different user must approve it", by.Name)
	}
	return w, nil
}

// Approve approves a waiting drill. Only the first approval succeeds.
func (a *Approvals) Approve(w *Waiting, by api.Caller) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting[w.ID] != w {
		return api.Refusef("not-found", "the drill is no longer waiting for approval")
	}
	delete(a.waiting, w.ID)
	w.Approved <- by
	return nil
}
