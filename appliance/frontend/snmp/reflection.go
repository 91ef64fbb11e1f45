package snmp

import (
	"net/netip"
	"time"
)

// The source address of a datagram can be forged, and a report is larger than the request that causes it. So is the
// answer to a recorded request that an attacker sends again. The types in this file keep the agent from multiplying an
// attacker's traffic: to such messages it sends no more bytes than it has received, plus a small allowance.

const (
	// allowancePerSecond and maxCredit are in bytes. They cover the discovery of about 40 new sessions a second.
	allowancePerSecond, maxCredit = 2 << 10, 16 << 10
	// maxManagers and maxDigests bound one generation of a recentSet.
	maxManagers, maxDigests = 256, 32 << 10
)

// budget is the number of bytes that may be sent. The zero value is full.
type budget struct {
	debt float64
	at   time.Time
}

// spend reports whether a message of sent bytes may answer a message of received bytes, and charges it if so.
func (b *budget) spend(received, sent int) bool {
	now := time.Now()
	b.debt, b.at = max(0, b.debt-now.Sub(b.at).Seconds()*allowancePerSecond-float64(received)), now
	if b.debt+float64(sent) > maxCredit {
		return false
	}
	b.debt += float64(sent)
	return true
}

// recentSet remembers at least the last limit keys, and at most twice as many.
type recentSet[K comparable] struct {
	limit        int
	newer, older map[K]bool
}

func (s *recentSet[K]) has(key K) bool { return s.newer[key] || s.older[key] }

func (s *recentSet[K]) add(key K) {
	if s.newer == nil || len(s.newer) >= s.limit {
		s.newer, s.older = map[K]bool{}, s.newer
	}
	s.newer[key] = true
}

// reflectionGuard decides which answers are sent.
type reflectionGuard struct {
	// managers holds the addresses that have sent an authentic request. They have a budget of their own, so that a flood
	// from other addresses does not keep them from discovering the engine.
	managers                  recentSet[netip.Addr]
	digests                   recentSet[[12]byte]
	forManagers, forStrangers budget
}

func newReflectionGuard() *reflectionGuard {
	return &reflectionGuard{
		managers: recentSet[netip.Addr]{limit: maxManagers}, digests: recentSet[[12]byte]{limit: maxDigests},
	}
}

// allow reports whether an answer of sent bytes may go to an address. digest is nil unless the request was authentic
// and in time. A repeated request is not dropped, because a manager may retry with the same bytes.
func (g *reflectionGuard) allow(to netip.Addr, digest []byte, received, sent int) bool {
	if digest != nil && !g.digests.has([12]byte(digest)) {
		g.digests.add([12]byte(digest))
		g.managers.add(to)
		return true
	}
	if g.managers.has(to) {
		return g.forManagers.spend(received, sent)
	}
	return g.forStrangers.spend(received, sent)
}
