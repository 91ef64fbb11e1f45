package rpc

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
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

// ticketHeader is the HTTP header in which each response carries a new ticket; see responseCache.
const ticketHeader = "Bumpless-Ticket"

// errStaleTicket is the result of a request that was not handled, because it may have been handled before.
var errStaleTicket = errors.New("the daemon has restarted, or no longer remembers the request")

// responseCache caches responses, so that a request that arrives at several addresses is handled only once. Each
// duplicate gets the same response.
//
// A cache forgets when it is full, when a response is old, and when the daemon restarts. So the ID of a request with an
// effect starts with a ticket and a slash. The ticket names a cache and counts its requests so far. The cache handles
// an unknown request only if it remembers every request since it issued the ticket.
type responseCache struct {
	name string // random

	mu        sync.Mutex
	known     map[string]*cachedResponse
	order     []string // oldest first
	forgotten int      // the number of requests that have left order
}

func newResponseCache() *responseCache {
	return &responseCache{name: rand.Text(), known: map[string]*cachedResponse{}}
}

// ticket returns a ticket, or "" if r is nil.
func (r *responseCache) ticket() string {
	if r == nil {
		return ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return fmt.Sprintf("%s.%d", r.name, r.forgotten+len(r.order))
}

// covers reports whether the request with this ID has no ticket, or the cache would remember it. It needs r.mu.
func (r *responseCache) covers(id string) bool {
	ticket, _, hasTicket := strings.Cut(id, "/")
	name, count, _ := strings.Cut(ticket, ".")
	n, err := strconv.Atoi(count)
	return !hasTicket || name == r.name && err == nil && n >= r.forgotten
}

type cachedResponse struct {
	at   time.Time
	done chan struct{}
	out  []byte
	err  error
}

// once calls do for the first request with this sender and ID, and returns the same result for its duplicates. An empty
// ID bypasses the cache, and a nil cache keeps nothing.
func (r *responseCache) once(sender, id string, do func() ([]byte, error)) ([]byte, error) {
	if r == nil || id == "" {
		return do()
	}
	key := sender + " " + id
	r.mu.Lock()
	one, again := r.known[key]
	if !again && !r.covers(id) {
		r.mu.Unlock()
		return nil, errStaleTicket
	}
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
	for len(r.order) > 0 &&
		(len(r.order) >= maxCachedResponses || time.Since(r.known[r.order[0]].at) > responseCacheTTL) {
		delete(r.known, r.order[0])
		r.order, r.forgotten = r.order[1:], r.forgotten+1
	}
	one := &cachedResponse{at: time.Now(), done: make(chan struct{})}
	r.known[key] = one
	r.order = append(r.order, key)
	return one
}
