package drill

import (
	"crypto/rand"
	"encoding/hex"
	"sync"

	"bumpless/appliance/api"
)

// Approvals are the drills that wait on this host for a second person.
type Approvals struct {
	mu      sync.Mutex
	waiting map[string]*Waiting // by ID
}

// Waiting is one of them.
type Waiting struct {
	ID    string
	By    api.Caller // who ordered it
	Order api.DrillRequest
	// Approved has who approved it, once.
	Approved chan api.Caller
}

// Ask for the approval of a drill. End has to be called.
func (a *Approvals) Ask(by api.Caller, r api.DrillRequest) *Waiting {
	id := make([]byte, 3)
	rand.Read(id) // never fails, by its contract
	w := &Waiting{ID: hex.EncodeToString(id), By: by, Order: r, Approved: make(chan api.Caller, 1)}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting == nil {
		a.waiting = map[string]*Waiting{}
	}
	a.waiting[w.ID] = w
	return w
}

// End the wait for an approval: nobody can give it any more.
func (a *Approvals) End(w *Waiting) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.waiting, w.ID)
}

// Look at a drill that waits. It is refused to who ordered it: a person is who he is with each of
// his certificates and roles.
func (a *Approvals) Look(id string, by api.Caller) (*Waiting, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	w, waits := a.waiting[id]
	switch {
	case !waits:
		return nil, refuse("not-found", "no drill %.20q waits for an approval: it has begun, its time is over, or nobody follows it any more", id)
	case w.By.Name == by.Name:
		return nil, refuse("not-approved", "%s has ordered the drill: another person approves it", by.Name)
	}
	return w, nil
}

// Approve it. The first approval counts.
func (a *Approvals) Approve(w *Waiting, by api.Caller) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting[w.ID] != w {
		return refuse("not-found", "the drill does not wait any more")
	}
	delete(a.waiting, w.ID)
	w.Approved <- by
	return nil
}
