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

// Presence measures the gaps in each guest's traffic on the station bus. It runs continuously, because a host can fail
// without warning. It listens at the uplink of this host's bridge, where it sees both the outgoing frames of local
// guests and the incoming frames of remote guests.
type Presence struct {
	host   string
	config *config.Live
	log    *slog.Logger

	mu        sync.Mutex
	snapshot  *config.Snapshot // the configuration from which guests was built
	guests    map[ether.Addr]*guestHistory
	processed time.Duration // all frames before this time (clock.Now) have been processed
	// offset is clock.Now minus the wall clock, which the kernel uses to timestamp frames.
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
	previous := map[string]*guestHistory{}
	for _, g := range p.guests {
		previous[g.name] = g
	}
	p.snapshot, p.guests = s, map[ether.Addr]*guestHistory{}
	for _, g := range s.Instances() {
		ports := g.AllPorts()
		i := slices.IndexFunc(ports, func(p config.Port) bool { return p.Network == config.StationNetwork })
		if i < 0 {
			continue
		}
		if a, err := ether.ParseAddr(ports[i].MAC); err == nil { // the configuration was validated
			if p.guests[a] = previous[g.Name]; p.guests[a] == nil {
				p.guests[a] = &guestHistory{name: g.Name}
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

// FollowPauses excludes pauses that an operator requested from the guests' blackouts, so that they are not attributed
// to a following move or drain. Call it with each new cluster state.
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
	uplinkCheckInterval = time.Second     // interval for checking whether the bridge's uplink has changed
	presenceRetry       = 2 * time.Second // delay before retrying a bridge that has no uplink
	// receive timeout, which bounds the delay of a filter change and of shutdown
	presenceTimeout = 100 * time.Millisecond
)

// Run listens until ctx ends. On a host without a station bus bridge, such as a witness, it measures nothing.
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
	for checkedAt := time.Now(); ctx.Err() == nil; {
		if time.Since(checkedAt) > uplinkCheckInterval {
			if now, err := bridge.Uplink(name); err != nil || now != uplink {
				return errors.Join(errors.New("the port of bridge "+name+" to the station bus has changed"), err)
			}
			checkedAt = time.Now()
			p.setClock()
		}
		if p.config.Current() != filtered {
			stations, filtered = p.stations()
			if err := conn.SetStations(stations); err != nil {
				return err
			}
		}
		f, err := conn.Receive(time.Now().Add(presenceTimeout))
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
		case err != nil:
			return err
		case bridge.IsOfGuest(f.EtherType):
			p.receive(f)
		}
	}
	return nil
}

// begin restarts the measurement. A gap during which no listener ran must not count as a blackout.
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

// clockStep is the threshold for detecting a step of the wall clock. It exceeds what slewing can change in a second.
const clockStep = 20 * time.Millisecond

// setClock updates the offset to the wall clock. If the clock was stepped, gaps that span the step are discarded.
func (p *Presence) setClock() {
	p.mu.Lock()
	defer p.mu.Unlock()
	offset := clockOffset()
	if (offset - p.offset).Abs() > clockStep {
		p.forget()
	}
	p.offset = offset
}

// clockOffset returns clock.Now minus the wall clock. It uses the fastest of five readings, because the process can be
// preempted between reading the two clocks.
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

// receive records a frame at the time at which the kernel received it.
func (p *Presence) receive(f ether.Frame) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.processed = max(p.processed, min(clock.Now(), time.Duration(f.Received.UnixNano())+p.offset))
	if g := p.guests[f.Src]; g != nil {
		g.receive(p.processed, f.Leaving)
		g.count(f)
		if g.paused {
			g.last = 0
		}
	}
}

// Since returns this host's measurements of the guests over the last period ago. It returns nil if this host has never
// received a frame.
func (p *Presence) Since(ago time.Duration, guests []string) (list []audit.Measurement) {
	p.lock()
	defer p.mu.Unlock()
	now := clock.Now()
	for _, g := range p.guests {
		if slices.Contains(guests, g.name) && p.processed > 0 {
			m := g.since(now-ago, now)
			m.Host, m.Guest = p.host, g.name
			list = append(list, m)
		}
	}
	return list
}

// presenceKept is the length of a guest's history in seconds. It is longer than any move or failover that is recorded.
const presenceKept = 900

// sameTime is the window for detecting two instances that send concurrently. That is the case if a frame of one
// instance falls between two frames of the other that are less than sameTime apart. After a move, the source instance
// never sends again.
const sameTime = time.Second

// guestHistory is the history of one guest's frames. All times are on the clock of clock.Now.
type guestHistory struct {
	name    string
	paused  bool                   // an operator has paused the guest
	last    time.Duration          // time of the newest frame; 0 before the first
	sides   map[bool]time.Duration // time of the newest outgoing (true) and incoming (false) frame
	seconds [presenceKept]secondStats
	numbers lossTracker
}

// secondStats summarizes a guest's frames in second n. It is stored at seconds[n%presenceKept].
type secondStats struct {
	n      int64
	frames int
	sum    time.Duration // total length of the gaps that ended in this second
	gap    time.Duration // the longest of those gaps
	end    time.Duration // when the longest gap ended
	own    bool          // the instance on this host sent a frame
	twice  bool          // two instances sent concurrently

	lostStates, lostSamples int // lost GOOSE frames and samples, according to their sequence numbers
}

func (g *guestHistory) receive(at time.Duration, leaving bool) {
	n := int64(at / time.Second)
	s := &g.seconds[n%presenceKept]
	if s.n != n {
		*s = secondStats{n: n}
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

// count adds the frames and samples that were lost before f to the current second. Call it after receive.
func (g *guestHistory) count(f ether.Frame) {
	states, samples := g.numbers.lost(f)
	s := &g.seconds[int64(g.last/time.Second)%presenceKept]
	s.lostStates, s.lostSamples = s.lostStates+states, s.lostSamples+samples
}

// minFrames is the minimum number of frames for estimating a guest's usual interval between frames.
const minFrames = 8

func (g *guestHistory) since(from, now time.Duration) audit.Measurement {
	var m audit.Measurement
	var gap, longest, sum time.Duration
	frames := 0 // counted over the whole history, because some guests send only every few seconds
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
	if frames >= minFrames {
		usual := (sum - longest) / time.Duration(frames-2) // the first frame ends no gap
		m.IntervalMs = ms(usual)
		if g.last > 0 { // an ongoing gap also counts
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
