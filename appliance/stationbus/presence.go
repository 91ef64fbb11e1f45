package stationbus

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/audit"
	"bumpless/appliance/config"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
	"bumpless/iec61850/ether"
)

// Presence measures how the station bus hears the site's guests, all the time: a host that
// dies does not say so beforehand. It listens behind this host's bridge, where the frames of
// its own guests leave and those of the others' come in.
type Presence struct {
	host   string
	config *config.Live
	log    *slog.Logger

	mu       sync.Mutex
	snapshot *config.Snapshot // from which guests was built
	guests   map[ether.Addr]*heardGuest
	heard    time.Duration // by the clock of loop.Now: what came before has been taken in
	// offset of that clock from the wall clock, by which the kernel stamps frames.
	offset time.Duration
}

// NewPresence returns the Presence of the named host. It knows each guest by its first port on the station bus.
func NewPresence(cfg *config.Live, host string, log *slog.Logger) *Presence {
	return &Presence{host: host, config: cfg, log: log}
}

// lock locks p.mu and applies the current configuration. A guest keeps its measurements across changes.
func (p *Presence) lock() {
	p.mu.Lock()
	s := p.config.Current()
	if s == p.snapshot {
		return
	}
	previous := map[string]*heardGuest{}
	for _, g := range p.guests {
		previous[g.name] = g
	}
	p.snapshot, p.guests = s, map[ether.Addr]*heardGuest{}
	for _, g := range s.Instances() {
		ports := g.AllPorts()
		i := slices.IndexFunc(ports, func(p config.Port) bool { return p.Network == config.StationNetwork })
		if i < 0 {
			continue
		}
		if a, err := ether.ParseAddr(ports[i].MAC); err == nil { // the configuration was validated
			if p.guests[a] = previous[g.Name]; p.guests[a] == nil {
				p.guests[a] = &heardGuest{name: g.Name}
			}
		}
	}
}

// stations returns the addresses of the guests, and the Snapshot that they are from.
func (p *Presence) stations() ([]ether.Addr, *config.Snapshot) {
	p.lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.guests)), p.snapshot
}

// FollowPauses leaves ordered pauses out of the guests' silences: they are no cost of the move or
// the drain that follows them. It is called with each new state.
func (p *Presence) FollowPauses(s replicated.State) {
	p.lock()
	defer p.mu.Unlock()
	for _, g := range p.guests {
		if g.paused = s.Guests[g.name].Paused(); g.paused {
			g.last = 0
		}
	}
}

const (
	presenceLook  = time.Second            // between two looks at whether the bridge has another uplink
	presenceRetry = 2 * time.Second        // after a bridge without one
	presenceWait  = 100 * time.Millisecond // for a frame; bounds the delay of a new filter and of the shutdown
)

// Run listens until ctx ends. A witness without a port on the station bus hears nothing.
func (p *Presence) Run(ctx context.Context) error {
	busBridge := func(s *config.Snapshot) string {
		self, _ := s.Host(p.host)
		return self.BusBridge
	}
	return config.Follow(ctx, p.config, busBridge, func(ctx context.Context, bridge string) error {
		for logged := ""; bridge != "" && ctx.Err() == nil; clock.Pause(ctx, presenceRetry) {
			if err := p.listen(ctx, bridge); err != nil && err.Error() != logged {
				logged = err.Error()
				p.log.Info("the guests' blackouts are not measured", "error", err)
			}
		}
		return nil
	})
}

func (p *Presence) listen(ctx context.Context, name string) error {
	uplink, err := bridge.Uplink(name)
	if err != nil {
		return err
	}
	stations, filtered := p.stations()
	conn, err := ether.OpenStations(uplink, stations)
	if err != nil {
		return err
	}
	defer conn.Close()
	p.begin()
	for looked := time.Now(); ctx.Err() == nil; {
		if time.Since(looked) > presenceLook {
			if now, err := bridge.Uplink(name); err != nil || now != uplink {
				return errors.Join(errors.New("bridge "+name+" has another port to the station bus"), err)
			}
			looked = time.Now()
			p.setClock()
		}
		if p.config.Current() != filtered {
			stations, filtered = p.stations()
			if err := conn.SetStations(stations); err != nil {
				return err
			}
		}
		f, err := conn.Receive(time.Now().Add(presenceWait))
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
		case err != nil:
			return err
		case bridge.IsOfGuest(f.EtherType):
			p.hear(f)
		}
	}
	return nil
}

// begin anew: nobody listened, so that a gap until now says nothing.
func (p *Presence) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forget()
	p.offset = clockOffset()
}

func (p *Presence) forget() {
	for _, g := range p.guests {
		g.last = 0
	}
}

// clockStep is more than a clock is slewed in a second.
const clockStep = 20 * time.Millisecond

// setClock follows the wall clock. Over a step of it no gap can be told.
func (p *Presence) setClock() {
	p.mu.Lock()
	defer p.mu.Unlock()
	offset := clockOffset()
	if (offset - p.offset).Abs() > clockStep {
		p.forget()
	}
	p.offset = offset
}

// clockOffset is the least disturbed of some readings: this process may be kept from running
// between two clocks.
func clockOffset() (offset time.Duration) {
	least := time.Duration(1<<63 - 1)
	for range 5 {
		before := clock.Now()
		wall := time.Duration(time.Now().UnixNano())
		if took := clock.Now() - before; took < least {
			least, offset = took, before+took/2-wall
		}
	}
	return offset
}

// hear a frame, at the time at which the kernel did.
func (p *Presence) hear(f ether.Frame) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard = max(p.heard, min(clock.Now(), time.Duration(f.Received.UnixNano())+p.offset))
	if g := p.guests[f.Src]; g != nil {
		g.hear(p.heard, f.Leaving)
		g.count(f)
		if g.paused {
			g.last = 0
		}
	}
}

// Since so long ago, how each of the guests was heard here; nil on a host that hears nothing.
func (p *Presence) Since(ago time.Duration, guests []string) (list []audit.Measurement) {
	p.lock()
	defer p.mu.Unlock()
	now := clock.Now()
	for _, g := range p.guests {
		if slices.Contains(guests, g.name) && p.heard > 0 {
			m := g.since(now-ago, now)
			m.Host, m.Guest = p.host, g.name
			list = append(list, m)
		}
	}
	return list
}

// presenceKept is for how many seconds a guest's silences are remembered: longer than any move
// or takeover that is recorded.
const presenceKept = 900

// sameTime: two copies send at the same time when frames of the one lie between frames of the
// other that are no further apart. A copy that hands over to another one never sends again.
const sameTime = time.Second

// heardGuest is what was heard of one guest. Times are those of loop.Now.
type heardGuest struct {
	name    string
	paused  bool                   // by order
	last    time.Duration          // of the newest frame, 0 before the first one
	sides   map[bool]time.Duration // newest frame that left this host (true), or came in
	seconds [presenceKept]heardSecond
	numbers numbers
}

// heardSecond is what was heard in one second: seconds[n%presenceKept].
type heardSecond struct {
	n      int64
	frames int
	sum    time.Duration // of the gaps that ended in it
	gap    time.Duration // the longest of them
	end    time.Duration // when that ended
	own    bool          // this host's copy sent
	twice  bool          // and so did another one

	lostStates, lostSamples int // by the numbers of its GOOSE and Sampled Values
}

func (g *heardGuest) hear(at time.Duration, leaving bool) {
	n := int64(at / time.Second)
	s := &g.seconds[n%presenceKept]
	if s.n != n {
		*s = heardSecond{n: n}
	}
	s.frames++
	s.own = s.own || leaving
	if g.last > 0 {
		gap := at - g.last
		s.sum += gap
		if gap >= s.gap {
			s.gap, s.end = gap, at
		}
	}
	if g.sides == nil {
		g.sides = map[bool]time.Duration{}
	}
	own, other := g.sides[leaving], g.sides[!leaving]
	if own > 0 && other > own && at-own < sameTime {
		s.twice = true
	}
	g.last, g.sides[leaving] = at, at
}

// count what is missing before a frame that hear has taken in.
func (g *heardGuest) count(f ether.Frame) {
	states, samples := g.numbers.lost(f)
	s := &g.seconds[int64(g.last/time.Second)%presenceKept]
	s.lostStates, s.lostSamples = s.lostStates+states, s.lostSamples+samples
}

// fewFrames say nothing about how long a guest is usually silent.
const fewFrames = 8

func (g *heardGuest) since(from, now time.Duration) audit.Measurement {
	var m audit.Measurement
	var gap, longest, sum time.Duration
	frames := 0 // of all that is remembered: some guests send every few seconds
	for _, s := range g.seconds {
		if s.frames == 0 || s.n <= int64(now/time.Second)-presenceKept {
			continue
		}
		frames, sum, longest = frames+s.frames, sum+s.sum, max(longest, s.gap)
		if s.n < int64(from/time.Second) {
			continue
		}
		m.Frames += s.frames
		m.LostGOOSE, m.LostSV = m.LostGOOSE+s.lostStates, m.LostSV+s.lostSamples
		if s.end >= from {
			gap = max(gap, s.gap)
		}
		switch {
		case s.twice:
			m.Instances = 2
		case s.own:
			m.Instances = max(m.Instances, 1)
		}
	}
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
	if frames >= fewFrames {
		usual := (sum - longest) / time.Duration(frames-2) // the first frame ends no gap
		m.IntervalMs = ms(usual)
		if g.last > 0 { // a silence that lasts counts too
			gap = max(gap, now-g.last)
		}
		silence := ms(max(0, gap-usual))
		m.BlackoutMs = &silence
	}
	m.GapMs = ms(gap)
	if g.last > 0 {
		m.LastFrameMs = ms(now - g.last)
	}
	return m
}
