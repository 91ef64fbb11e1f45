package moves

import (
	"maps"
	"slices"
	"sync"
)

// gateways is the set of migration processes that this daemon runs.
type gateways struct {
	mu   sync.Mutex
	live map[string]*gatewayProcess // by move
}

func (r *gateways) add(id string, g *gatewayProcess) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.live == nil {
		r.live = map[string]*gatewayProcess{}
	}
	r.live[id] = g
}

func (r *gateways) get(id string) *gatewayProcess {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.live[id]
}

func (r *gateways) all() []*gatewayProcess {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.live))
}

func (r *gateways) remove(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.live, id)
}

// abandon closes the standard input of all migration processes. Each then rolls back its move, unless the guest has
// already been handed over to the destination.
func (r *gateways) abandon() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range r.live {
		g.LetGo()
	}
}
