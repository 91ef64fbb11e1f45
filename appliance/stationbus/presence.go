//go:build linux

package stationbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

// Presence measures the gaps in each guest's traffic on the station bus. It runs continuously, because a host can fail
// without warning. It listens at the uplink of this host's bridge, where it sees both the outgoing frames of local
// guests and the incoming frames of remote guests.
type Presence struct {
	host   string
	config *config.Live
	log    *slog.Logger

	draining sync.Mutex   // guards the next two fields; locked before mu
	queue    *ether.Queue // nil while this host does not listen
	drained  int          // counts the frames that were read from queue

	mu        sync.Mutex
	snapshot  *config.Snapshot // the configuration from which guests was built
	guests    map[string]*guestHistory
	senders   map[ether.Addr]*sender
	processed time.Duration // all frames before this time (clock.Now) have been processed
	// offset is clock.Now minus the wall clock, which the kernel uses to timestamp frames.
	offset time.Duration
	// notListening is the reason why this host receives no frames now, or "".
	notListening   string
	listeningSince time.Duration
	// This host has received every frame since completeSince. interruption describes what happened before.
	completeSince time.Duration
	interruption  string
}

// sender is one source address of a guest.
type sender struct {
	guest *guestHistory
	// listed is true for an address from source_macs, which a device outside the site may use too.
	listed      bool
	alternation alternation
}

// NewPresence returns the Presence of the named host. It recognises each guest's frames by Site.BusAddresses.
func NewPresence(cfg *config.Live, host string, log *slog.Logger) *Presence {
	return &Presence{host: host, config: cfg, log: log, notListening: "it has no port to the station bus"}
}

// lock processes the waiting frames, locks p.mu and applies the current configuration. A guest keeps its measurements
// across changes.
func (p *Presence) lock() {
	_, _, _ = p.drain() // listen reports a lasting error, and p.processed shows that frames are left
	p.mu.Lock()
	s := p.config.Current()
	if s == p.snapshot {
		return
	}
	guests, senders := map[string]*guestHistory{}, map[ether.Addr]*sender{}
	for _, g := range s.Instances() {
		if !g.OnStationBus() {
			continue
		}
		history := p.guests[g.Name]
		if history == nil {
			history = &guestHistory{name: g.Name}
		}
		history.setStreams(g.Streams)
		guests[g.Name] = history
		ports := config.Guest{Ports: g.AllPorts()}.Addresses()
		for _, a := range s.BusAddresses(g) {
			from := cmp.Or(p.senders[a], &sender{})
			from.guest, from.listed, senders[a] = history, !slices.Contains(ports, a), from
		}
	}
	p.snapshot, p.guests, p.senders = s, guests, senders
}

// stations returns the MAC addresses of the guests, and the version of the configuration that they come from.
func (p *Presence) stations() ([]ether.Addr, *config.Snapshot) {
	p.lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.senders)), p.snapshot
}

// FollowEpochs notes which instance of each guest is the newest. Call it with each new cluster state.
func (p *Presence) FollowEpochs(s replicated.State) {
	p.lock()
	defer p.mu.Unlock()
	for _, from := range p.senders {
		from.alternation.setEpoch(s.Guests[from.guest.name].Epoch)
	}
}

const (
	uplinkCheckInterval = time.Second // interval for checking whether the bridge's uplink has changed
	presenceRetry       = time.Second // delay before retrying a bridge that has no uplink
	// Frames carry the kernel's timestamp, so they are read in batches, which saves a wake-up for each frame. The interval
	// is busyDrainInterval above busyFramesPerS, so that even a small socket buffer holds a batch.
	drainInterval     = 100 * time.Millisecond
	busyDrainInterval = 10 * time.Millisecond
	busyFramesPerS    = 500
	// maxBatch limits how long a flood of frames delays a caller.
	maxBatch = 1024
)

// Run listens until ctx ends. On a host without a station bus bridge, such as a witness, it measures nothing.
func (p *Presence) Run(ctx context.Context) error {
	busBridge := func(s *config.Snapshot) string {
		self, _ := s.Host(p.host)
		return self.BusBridge
	}
	return config.Follow(ctx, p.config, busBridge, func(ctx context.Context, bridge string) error {
		for logged := ""; bridge != "" && ctx.Err() == nil; clock.Pause(ctx, presenceRetry) {
			err := p.listen(ctx, bridge)
			p.end(err)
			if err != nil && err.Error() != logged {
				logged = err.Error()
				p.log.Info("the guests' blackouts are not measured", "error", err)
			}
		}
		return nil
	})
}

func (p *Presence) listen(ctx context.Context, name string) error {
	uplink, err := bridge.ForwardingUplink(name)
	if err != nil {
		return err
	}
	stations, filtered := p.stations()
	conn, err := ether.QueueStations(uplink, stations)
	if err != nil {
		return err
	}
	defer conn.Close()
	p.begin()
	p.setQueue(conn)
	defer p.setQueue(nil)
	before, beforeAt := 0, time.Now()
	for checkedAt := time.Now(); ctx.Err() == nil; {
		total, empty, err := p.drain()
		if err != nil {
			return err
		}
		if time.Since(checkedAt) > uplinkCheckInterval {
			if now, err := bridge.ForwardingUplink(name); err != nil || now != uplink {
				return errors.Join(errors.New("the port of bridge "+name+" to the station bus has changed"), err)
			}
			dropped, err := conn.Dropped()
			if err != nil {
				return err
			}
			checkedAt = time.Now()
			p.checkComplete(dropped)
		}
		if p.config.Current() != filtered {
			stations, filtered = p.stations()
			if err := conn.SetStations(stations); err != nil {
				return err
			}
		}
		interval := drainInterval
		if float64(total-before) > busyFramesPerS*time.Since(beforeAt).Seconds() {
			interval = busyDrainInterval
		}
		if before, beforeAt = total, time.Now(); empty {
			clock.Tick(ctx, interval)
		}
	}
	return nil
}

func (p *Presence) setQueue(q *ether.Queue) {
	p.draining.Lock()
	defer p.draining.Unlock()
	p.queue, p.drained = q, 0
}

// drain processes up to maxBatch waiting frames. It returns the number of frames since listening began, and whether no
// frame is left.
func (p *Presence) drain() (total int, empty bool, err error) {
	p.draining.Lock()
	defer p.draining.Unlock()
	if p.queue == nil {
		return 0, true, nil
	}
	began := clock.Now()
	empty, err = p.queue.Drain(maxBatch, func(f ether.Frame) {
		if p.drained++; bridge.IsOfGuest(f.EtherType) {
			p.receive(f)
		}
	})
	if empty {
		p.idle(began)
	}
	return p.drained, empty, err
}

// begin starts the measurement.
func (p *Presence) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.offset, p.notListening = clockOffset(), ""
	p.interrupt(clock.Now(), "it began to listen too late")
	p.processed, p.listeningSince = p.completeSince, p.completeSince
}

// end notes that the listener has ended, with the given error or nil.
func (p *Presence) end(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.notListening = "it does not listen on the station bus"; err != nil {
		p.notListening += ": " + err.Error()
	}
}

// interrupt notes that frames before now may be missing, so that no gap across that time counts as a blackout.
func (p *Presence) interrupt(now time.Duration, reason string) {
	p.completeSince, p.interruption = now, reason
	for _, g := range p.guests {
		g.forget()
	}
}

// idle notes that no frame was waiting at the given time.
func (p *Presence) idle(at time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.processed = max(p.processed, at)
}

// clockStep is the threshold for detecting a step of the wall clock. It exceeds what slewing can change in a second.
const clockStep = 20 * time.Millisecond

// checkComplete updates the offset between clock.Now and the wall clock. If the wall clock was stepped, or the kernel
// has dropped frames, it marks the recording as interrupted, so that the resulting gap is not taken for a blackout.
func (p *Presence) checkComplete(dropped int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	offset := clockOffset()
	switch {
	case dropped > 0:
		p.interrupt(clock.Now(), fmt.Sprintf("it was too busy, and missed %s", api.Count(dropped, "frame")))
	case (offset - p.offset).Abs() > clockStep:
		p.interrupt(clock.Now(), "its clock was set")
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
	at := min(clock.Now(), time.Duration(f.Received.UnixNano())+p.offset)
	p.processed = max(p.processed, at)
	from := p.senders[f.Src]
	if from == nil {
		return
	}
	g := from.guest
	if !f.Leaving {
		g.arrival.receive(at, f)
	}
	from.alternation.receive(at, f.Leaving)
	if f.EtherType == goose.EtherType || f.EtherType == sv.EtherType {
		g.vlan = f.VLAN
	}
	if at >= p.completeSince && (!from.listed || g.isNamed(f)) {
		g.add(at, f)
	}
}

// Since returns this host's measurement of each guest's frames for a past period. The durations ago and endedAgo are
// the times since the start and the end of that period. The period is extended by up to 1 s at either end.
func (p *Presence) Since(ago, endedAgo time.Duration, guests []string) []evidence.Measurement {
	p.lock()
	defer p.mu.Unlock()
	now := clock.Now()
	return p.between(now-ago, now-endedAgo, now, guests)
}

// maxBehind is how far the processing of received frames may lag before this host no longer reports a blackout.
const maxBehind = 5 * time.Second

func (p *Presence) between(from, to, now time.Duration, guests []string) (list []evidence.Measurement) {
	for _, name := range guests {
		m, problem := evidence.Measurement{}, p.notListening
		switch g := p.guests[name]; {
		case problem != "":
		case g == nil:
			problem = "the guest has no port to the station bus"
		default:
			if m = g.measure(from, min(to, p.processed), p.processed, p.offset); g.last > 0 {
				m.LastFrameMs = milliseconds(now - g.last)
			}
			if p.completeSince > from {
				problem = p.interruption
			} else if now-p.processed > maxBehind {
				problem = "it is too busy to listen"
			} else { // the period begins at a full second, which may be before this host began to listen
				m.FromUs = max(m.FromUs, (p.completeSince - p.offset).Microseconds())
			}
		}
		if problem != "" {
			m = withoutBlackout(m, problem)
		}
		m.Host, m.Guest = p.host, name
		list = append(list, m)
	}
	return list
}
