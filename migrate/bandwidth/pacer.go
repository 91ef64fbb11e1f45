// Package bandwidth limits the rate of a move's connections, so that each LAN keeps its reserve and the bandwidth
// that other traffic uses. It also measures the throughput of the link.
package bandwidth

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"bumpless/migrate/link"
)

// LAN describes how much bandwidth a move may use on the LAN of one destination address.
type LAN struct {
	// CapacityMbitPerS is the LAN's capacity. 0 means the speed of the interface. If that speed is unknown, the LAN
	// has no rate limit.
	CapacityMbitPerS int `json:"capacity_mbit_per_s"`
	ReserveMbitPerS  int `json:"reserve_mbit_per_s"`
}

const bytesPerMbit = 1e6 / 8

// paceWindow is the interval at which the other traffic on a LAN is measured.
const paceWindow = 50 * time.Millisecond

// busyShare is the fraction of a LAN's capacity from which a move counts as busy, even if its limit is much higher.
const busyShare = 1.0 / 64

// Pacer limits the rate of a move's connections on each LAN. A nil Pacer sets no limit.
type Pacer struct {
	mu   sync.Mutex
	lans []*pacedLAN
	// unpaced is true if a connection uses a LAN without a rate limit. The move's total rate then has no known bound.
	unpaced bool

	peers   Peers
	claim   claim
	hasTurn bool
	closed  bool

	once        sync.Once
	stop, ended chan struct{}
}

// pacedLAN is a rate-limited LAN and the move's connections that use it.
type pacedLAN struct {
	share
	name      string // interface name
	conns     []*paced
	last      traffic
	sampledAt time.Time

	part   float64 // fraction of the allowed rate that this move holds
	theirs float64 // rate that the host's other moves hold, in bytes per second on the wire
	busy   bool    // the move sent a considerable amount in the last interval
}

// rate returns the payload rate, in bytes per second, that all of the move's connections together may send.
func (l *pacedLAN) rate() float64 {
	return min(l.allowed(), max(l.part*l.allowed(), trickle*payloadShare*l.capacity))
}

// paced is a connection with its last known send counters. The counters are cached because a connection may
// close before the move ends.
type paced struct {
	link.Conn
	bytes, segments int64
}

// NewPacer starts pacing the connections. lans[i] describes the LAN of the destination address addresses[i].
// NewPacer finds the local interfaces itself.
func NewPacer(addresses []string, lans []LAN, conns []link.Conn) *Pacer {
	return Peers{}.NewPacer(addresses, lans, conns)
}

// NewPacer is like the function NewPacer, but divides each LAN with the other moves that use the directory.
func (peers Peers) NewPacer(addresses []string, lans []LAN, conns []link.Conn) *Pacer {
	p := &Pacer{peers: peers, claim: claim{Name: peers.Name}, stop: make(chan struct{}), ended: make(chan struct{})}
	byAddress := map[string]*pacedLAN{}
	find := func(c link.Conn) *pacedLAN {
		address := c.Remote().String()
		l, seen := byAddress[address]
		if !seen {
			l = newPacedLAN(addresses, lans, address, c.Local().IP)
			if byAddress[address] = l; l != nil {
				p.lans = append(p.lans, l)
			}
		}
		p.unpaced = p.unpaced || l == nil
		return l
	}
	for _, c := range conns {
		if l := find(c); l != nil {
			l.conns = append(l.conns, &paced{Conn: c})
		}
	}
	for _, l := range p.lans {
		l.sample(time.Now())
	}
	p.apply()
	go p.run()
	return p
}

// newPacedLAN returns the LAN of address, or nil if its interface or capacity is unknown.
func newPacedLAN(addresses []string, lans []LAN, address string, local net.IP) *pacedLAN {
	for i, a := range addresses {
		if a != address || i >= len(lans) {
			continue
		}
		lan := lans[i]
		l := &pacedLAN{busy: true, share: share{
			capacity: float64(lan.CapacityMbitPerS) * bytesPerMbit,
			reserve:  float64(lan.ReserveMbitPerS) * bytesPerMbit,
		}}
		var err error
		if l.name, err = interfaceOf(local); err != nil {
			return nil
		}
		if l.capacity == 0 {
			l.capacity = speedOf(l.name) * bytesPerMbit
		}
		if l.capacity > 0 {
			return l
		}
	}
	return nil
}

// run measures the LANs and updates the rate limits until Close. The limits also apply while the guest is stopped.
func (p *Pacer) run() {
	defer close(p.ended)
	if len(p.lans) == 0 && p.peers.Dir == "" {
		return
	}
	ticker := time.NewTicker(paceWindow)
	defer ticker.Stop()
	for {
		select {
		case <-p.stop:
			return
		case <-ticker.C:
		}
		p.mu.Lock()
		for _, l := range p.lans {
			l.sample(time.Now())
		}
		p.apply()
		p.mu.Unlock()
	}
}

// Close stops the measurements. The connections keep their last rate limit.
func (p *Pacer) Close() {
	if p == nil {
		return
	}
	p.once.Do(func() { close(p.stop) })
	<-p.ended
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.peers.withdraw()
}

// turnPoll is the shortest interval at which Turn reads the other moves' claims.
const turnPoll = 5 * time.Millisecond

// Turn asks for the move's turn to finish, and reports whether the turn has begun. The move then has nearly the whole
// rate of each LAN until Close.
func (p *Pacer) Turn() bool {
	if p == nil {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := hostTime(); p.claim.Asked == 0 {
		p.claim.Asked = now
		p.apply()
	} else if !p.hasTurn && now-p.claim.At >= turnPoll {
		p.apply()
	}
	return p.hasTurn
}

// Guarantee gives the connections at least that fraction of each LAN's capacity, whatever the other traffic. It is for
// connections for which a guest waits, and which a move would otherwise starve.
func (p *Pacer) Guarantee(part float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.lans {
		l.least = part
	}
	p.apply()
}

// apply divides the LANs with the other moves, sets the rate limit of each connection, and publishes the claim.
func (p *Pacer) apply() {
	if p.closed {
		return
	}
	c := &p.claim
	c.At, c.Parts, c.Rates = hostTime(), map[string]float64{}, map[string]float64{}
	c.Busy = slices.ContainsFunc(p.lans, func(l *pacedLAN) bool { return l.busy })
	others := p.peers.others(c.At)
	turn := c.first(others)
	for _, l := range p.lans {
		var due float64
		l.part, due, l.theirs = c.divide(l.name, others)
		turn = turn && l.part >= wholeTurn*due
		c.Parts[l.name], c.Rates[l.name] = l.part, l.rate()/payloadShare
		for _, conn := range l.conns {
			_ = conn.Pace(l.rate() / float64(len(l.conns))) // a closed connection needs no limit
		}
	}
	p.hasTurn = p.hasTurn || turn
	p.peers.publish(*c)
}

// Limit returns the payload rate at which the guest's memory may be sent on all LANs together, and the rate on the wire
// that is kept free for other traffic. Both are in bytes per second. ok is false if there is no limit.
func (p *Pacer) Limit() (bytesPerS, kept float64, ok bool) {
	if p == nil {
		return 0, 0, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.lans {
		bytesPerS += l.rate()
		kept += l.kept()
	}
	return bytesPerS, kept, !p.unpaced && len(p.lans) > 0
}

// sample measures the LAN's other traffic since the previous call. If the interface's counters cannot be read, it keeps
// the old values. That is harmless, because an interface that has disappeared carries no traffic at all.
func (l *pacedLAN) sample(now time.Time) {
	table, err := os.ReadFile("/proc/thread-self/net/dev")
	if err != nil {
		return
	}
	seen := l.last
	if seen.bytes, seen.packets, err = transmitted(table, l.name); err != nil {
		return
	}
	seen.ours, seen.segments = sentBy(l.conns)
	if elapsed := now.Sub(l.sampledAt); !l.sampledAt.IsZero() && elapsed > 0 {
		sent := seen.since(l.last)
		// The other moves' limits count as their traffic. What they leave unused can hide as much service, which then
		// has that room.
		l.measured(elapsed, max(0, sent.service()/elapsed.Seconds()-l.theirs))
		l.busy = float64(sent.ours)/elapsed.Seconds() >= min(l.rate()/2, busyShare*l.capacity)
	}
	l.last, l.sampledAt = seen, now
}

func sentBy(conns []*paced) (bytes, segments int64) {
	for _, c := range conns {
		if b, n, ok := c.Transmitted(); ok {
			c.bytes, c.segments = b, n
		}
		bytes, segments = bytes+c.bytes, segments+c.segments
	}
	return bytes, segments
}

// transmitted parses an interface's transmit counters from /proc/net/dev. Unlike /sys, that file always describes
// the process's own network namespace.
func transmitted(table []byte, name string) (sent, packets int64, err error) {
	for line := range bytes.Lines(table) {
		at, counters, found := strings.Cut(strings.TrimSpace(string(line)), ":")
		fields := strings.Fields(counters)
		if !found || at != name || len(fields) < 10 {
			continue
		}
		// The first eight fields are receive counters.
		sent, err1 := strconv.ParseInt(fields[8], 10, 64)
		packets, err2 := strconv.ParseInt(fields[9], 10, 64)
		return sent, packets, errors.Join(err1, err2)
	}
	return 0, 0, fmt.Errorf("read the transmit counters of %s: it is not in /proc/net/dev", name)
}

// Sent returns the number of bytes sent by the interface that has the address ip.
func Sent(ip net.IP) (int64, error) {
	name, err := interfaceOf(ip)
	if err != nil {
		return 0, err
	}
	table, err := os.ReadFile("/proc/thread-self/net/dev")
	if err != nil {
		return 0, err
	}
	bytes, _, err := transmitted(table, name)
	return bytes, err
}

// interfaceOf returns the name of the interface that has the address ip.
func interfaceOf(ip net.IP) (string, error) {
	all, err := net.Interfaces()
	if err != nil {
		return "", err
	}
	for _, i := range all {
		addresses, err := i.Addrs()
		if err != nil {
			continue // the interface has just disappeared
		}
		for _, a := range addresses {
			if n, ok := a.(*net.IPNet); ok && n.IP.Equal(ip) {
				return i.Name, nil
			}
		}
	}
	return "", fmt.Errorf("no interface has the address %s", ip)
}

// speedOf returns the speed of an interface in Mbit/s, or 0 if it is unknown. The kernel gives -1 or an error for
// loopback, for a bridge and for an unplugged cable.
func speedOf(name string) float64 {
	text, err := os.ReadFile("/sys/class/net/" + name + "/speed")
	if err != nil {
		return 0
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return 0
	}
	return float64(max(0, n))
}
