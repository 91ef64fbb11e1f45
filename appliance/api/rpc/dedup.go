package rpc

import (
	"sync"
	"time"

	"bumpless/appliance/api"
)

const (
	// replayFor is how long the answer to a request is kept for its copies: longer than
	// any client sends them.
	replayFor = 2 * api.CallTimeout
	// maxReplays bounds the kept answers. Hosts ask some ten times a second.
	maxReplays = 4096
)

// replays lets a request that comes several times, over several LANs, be carried out
// once: each copy gets the same answer. So an order for a move is as safe to repeat as a
// question.
type replays struct {
	mu    sync.Mutex
	known map[string]*replay
	order []string // oldest first
}

type replay struct {
	at   time.Time
	done chan struct{}
	out  []byte
	err  error
}

// once carries do out for the first request with this key; "" stands for a request that
// has no copies.
func (r *replays) once(key string, do func() ([]byte, error)) ([]byte, error) {
	if key == "" {
		return do()
	}
	r.mu.Lock()
	one, again := r.known[key]
	if !again {
		one = r.begin(key)
	}
	r.mu.Unlock()
	if !again {
		defer close(one.done)
		one.out, one.err = do()
		return one.out, one.err
	}
	<-one.done
	return one.out, one.err
}

// begin remembers a request, and forgets old ones.
func (r *replays) begin(key string) *replay {
	if r.known == nil {
		r.known = map[string]*replay{}
	}
	for len(r.order) > 0 && (len(r.order) >= maxReplays || time.Since(r.known[r.order[0]].at) > replayFor) {
		delete(r.known, r.order[0])
		r.order = r.order[1:]
	}
	one := &replay{at: time.Now(), done: make(chan struct{})}
	r.known[key] = one
	r.order = append(r.order, key)
	return one
}
