package moves

import (
	"maps"
	"slices"
	"sync"
)

// migrators is the set of migrators that this daemon runs.
type migrators struct {
	mu   sync.Mutex
	live map[string]*migratorProcess // by move
}

func (r *migrators) add(id string, g *migratorProcess) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.live == nil {
		r.live = map[string]*migratorProcess{}
	}
	r.live[id] = g
}

func (r *migrators) get(id string) *migratorProcess {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.live[id]
}

func (r *migrators) all() []*migratorProcess {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.live))
}

func (r *migrators) remove(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.live, id)
}

// abandon closes the standard input of all migrators. Each then rolls back its move, unless the guest has
// already been handed over to the destination.
func (r *migrators) abandon() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range r.live {
		g.LetGo()
	}
}
