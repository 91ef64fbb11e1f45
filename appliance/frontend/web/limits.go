package web

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// maxConnections bounds the memory for connections, which is at most 0.5 MiB for each.
	maxConnections = 160
	// maxStrangerRequests bounds the concurrent requests on a connection on which no user has logged in.
	maxStrangerRequests = 8
	// maxStreams bounds the open event streams.
	maxStreams = 64
	// maxBuckets bounds the number of clients whose rate is remembered.
	maxBuckets = 4096
)

// connections limits the number of open connections. A newcomer is never turned away. It evicts the oldest connection
// of the busiest address, and a connection of a logged-in user only if there is no other.
type connections struct {
	mu   sync.Mutex
	open []*connection // oldest first
}

type connection struct {
	conn   net.Conn
	source string

	// These fields are guarded by connections.mu.
	loggedIn bool
	requests int
}

type connectionKey struct{}

func connectionOf(ctx context.Context) *connection { return ctx.Value(connectionKey{}).(*connection) }

// sourceOf returns the client's address without the port. For IPv6 it returns the /64 prefix, because a client can
// choose the other bits.
func sourceOf(address string) string {
	a, err := netip.ParseAddrPort(address)
	if err != nil {
		return address
	}
	ip := a.Addr().Unmap().WithZone("")
	if ip.Is6() {
		return netip.PrefixFrom(ip, 64).Masked().String()
	}
	return ip.String()
}

func (cs *connections) add(ctx context.Context, conn net.Conn) context.Context {
	c := &connection{conn: conn, source: sourceOf(conn.RemoteAddr().String())}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if len(cs.open) >= maxConnections {
		candidates := slices.DeleteFunc(slices.Clone(cs.open), func(c *connection) bool { return c.loggedIn })
		if len(candidates) == 0 {
			candidates = cs.open
		}
		evicted := oldestOfBusiest(candidates, func(c *connection) string { return c.source })
		cs.open = slices.DeleteFunc(cs.open, func(c *connection) bool { return c == evicted })
		evicted.conn.(*tls.Conn).NetConn().Close() // closing the TLS layer could block
	}
	cs.open = append(cs.open, c)
	return context.WithValue(ctx, connectionKey{}, c)
}

// oldestOfBusiest returns the first element of list whose owner has the most elements.
func oldestOfBusiest[T any](list []T, owner func(T) string) T {
	counts := map[string]int{}
	for _, e := range list {
		counts[owner(e)]++
	}
	return slices.MaxFunc(list, func(a, b T) int { return cmp.Compare(counts[owner(a)], counts[owner(b)]) })
}

// update forgets a closed connection. A connection that has become a WebSocket counts as an event stream instead.
func (cs *connections) update(conn net.Conn, state http.ConnState) {
	if state == http.StateClosed || state == http.StateHijacked {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		cs.open = slices.DeleteFunc(cs.open, func(c *connection) bool { return c.conn == conn })
	}
}

// enter reports whether the connection of a request may have one more request. If so, the caller must call leave.
func (cs *connections) enter(ctx context.Context) bool {
	c := connectionOf(ctx)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if !c.loggedIn && c.requests >= maxStrangerRequests {
		return false
	}
	c.requests++
	return true
}

func (cs *connections) leave(ctx context.Context) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	connectionOf(ctx).requests--
}

// trust marks the connection of a request as a logged-in user's.
func (cs *connections) trust(ctx context.Context) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	connectionOf(ctx).loggedIn = true
}

// streams limits the requests without a time limit, such as event streams. A newcomer evicts the oldest stream of the
// user who has the most.
type streams struct {
	mu   sync.Mutex
	open []*stream // oldest first
}

type stream struct {
	user string
	end  context.CancelFunc
}

// add counts a stream until ctx ends. It calls end to evict the stream.
func (ss *streams) add(ctx context.Context, user string, end context.CancelFunc) {
	s := &stream{user, end}
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if len(ss.open) >= maxStreams {
		evicted := oldestOfBusiest(ss.open, func(s *stream) string { return s.user })
		ss.open = slices.DeleteFunc(ss.open, func(s *stream) bool { return s == evicted })
		evicted.end()
	}
	ss.open = append(ss.open, s)
	context.AfterFunc(ctx, func() {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		ss.open = slices.DeleteFunc(ss.open, func(other *stream) bool { return other == s })
	})
}

// A rate allows burst requests at once, and then one request in each interval.
type rate struct {
	name     string
	burst    int
	interval time.Duration
}

var (
	// passwordRate limits the wrong passwords of one address, and linkRate its wrong login links.
	passwordRate = rate{"password", 10, 5 * time.Second}
	linkRate     = rate{"link", 10, time.Second}
	// guessRate limits the requests of one address whose token is not known to be valid. Each costs the daemon a request.
	guessRate = rate{"guess", 100, 100 * time.Millisecond}
	// allGuessesRate keeps many addresses together from using up the requests that the daemon grants this process.
	allGuessesRate = rate{"guesses", 150, 25 * time.Millisecond}
	// userRate limits the requests of one user. The page with a guest's screen loads about 60 scripts.
	userRate = rate{"user", 400, 20 * time.Millisecond}
)

// limits applies rates to clients. For each client it keeps the time at which its whole burst is available again.
type limits struct {
	mu   sync.Mutex
	full map[bucket]time.Time
	// valid holds the user of each token that the daemon has last accepted, so that a flood from a user's address
	// cannot lock that user out.
	valid map[string]string
}

type bucket struct{ rate, client string }

// take reports whether the client may send one more request, and counts the request if so.
func (l *limits) take(r rate, client string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, b := time.Now(), bucket{r.name, client}
	full, known := l.full[b]
	if !known && (l.full == nil || len(l.full) >= maxBuckets) {
		l.full = map[bucket]time.Time{} // the daemon limits wrong passwords too, for each account and in all
	}
	if full.Before(now) {
		full = now
	}
	if full = full.Add(r.interval); full.Sub(now) > time.Duration(r.burst)*r.interval {
		return false
	}
	l.full[b] = full
	return true
}

// refund undoes take.
func (l *limits) refund(r rate, client string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if full, known := l.full[bucket{r.name, client}]; known {
		l.full[bucket{r.name, client}] = full.Add(-r.interval)
	}
}

// admit reports whether a request with that token may be passed to the daemon.
func (l *limits) admit(token, source string) bool {
	l.mu.Lock()
	user := l.valid[token]
	l.mu.Unlock()
	if user != "" {
		return l.take(userRate, user)
	}
	return l.take(guessRate, source) && l.take(allGuessesRate, "")
}

// noteToken records the user of a token, or "" if the daemon has rejected the token.
func (l *limits) noteToken(token, user string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if user == "" {
		delete(l.valid, token)
		return
	}
	if l.valid == nil || len(l.valid) >= maxBuckets {
		l.valid = map[string]string{}
	}
	l.valid[token] = user
}
