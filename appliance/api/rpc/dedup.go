package rpc

import (
	"sync"
	"time"

	"bumpless/appliance/api"
)

const (
	// responseCacheTTL is how long a response is kept in case the same request arrives again, for example over the
	// other LAN. No client repeats a request for longer.
	responseCacheTTL = 2 * api.CallTimeout
	// maxCachedResponses limits the number of cached responses. Hosts send about ten requests a second.
	maxCachedResponses = 4096
)

// responseCache caches responses, so that a request that arrives over several LANs is handled only once. Each duplicate
// gets the same response. This makes every request, even a move, safe to repeat.
type responseCache struct {
	mu    sync.Mutex
	known map[string]*cachedResponse
	order []string // oldest first
}

type cachedResponse struct {
	at   time.Time
	done chan struct{}
	out  []byte
	err  error
}

// once calls do for the first request with this key, and returns the same result for its duplicates. An empty key
// bypasses the cache, and a nil cache keeps nothing.
func (r *responseCache) once(key string, do func() ([]byte, error)) ([]byte, error) {
	if r == nil || key == "" {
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

// begin adds a cache entry for key and evicts old entries.
func (r *responseCache) begin(key string) *cachedResponse {
	if r.known == nil {
		r.known = map[string]*cachedResponse{}
	}
	for len(r.order) > 0 &&
		(len(r.order) >= maxCachedResponses || time.Since(r.known[r.order[0]].at) > responseCacheTTL) {
		delete(r.known, r.order[0])
		r.order = r.order[1:]
	}
	one := &cachedResponse{at: time.Now(), done: make(chan struct{})}
	r.known[key] = one
	r.order = append(r.order, key)
	return one
}
