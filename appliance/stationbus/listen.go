//go:build linux

package stationbus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/clock"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
	"bumpless/watchdog/deadline"
)

const (
	// receiveTimeout is the receive timeout, after which the listener records that no frame arrived.
	receiveTimeout = 20 * time.Millisecond
	// wakingSlack is the normal wake-up delay of a process on a machine that is not busy.
	wakingSlack = 5 * time.Millisecond
	// maxLag is how far the listener may fall behind before the state of all streams counts as unknown.
	maxLag = 250 * time.Millisecond
	// reopenAfter is the interval for checking whether the bridge's uplink has changed.
	reopenAfter = 5 * time.Second
	retryAfter  = time.Second
)

// Monitor supervises the streams of all guests of the site, as their newest definitions name them.
type Monitor struct {
	config *config.Live
	host   string
	log    *slog.Logger
	start  time.Time

	mu       sync.Mutex
	snapshot *config.Snapshot // the configuration from which the fields below were built
	filter   streamFilter
	guests   map[string][]*followed
	broken   map[string]error       // guests whose streams are unknown because their SCL file was not imported
	goose    map[string][]*followed // by gocbRef
	sv       map[string][]*followed // by svID, which may repeat with another address

	processed time.Duration // all frames that arrived before this time have been processed
	listenErr error         // why the Monitor is not receiving; nil while it is

	cutOff       string        // why this host has no working port to the station bus; "" if it has one
	lastIncoming time.Duration // when a frame of any publisher last arrived from the station bus
	// inputs holds the Sampled Values streams that come from outside the site, such as from merging units, with the
	// time at which each svID was last seen. This host only listens for them briefly from time to time (see Probe).
	// probed is when the last complete round of that began.
	inputs map[string]time.Duration
	probed time.Duration
}

// streamFilter selects the frames that the kernel passes to a Monitor.
type streamFilter struct {
	types []uint16
	to    []ether.Addr // nil if some stream may have any destination
}

func (f streamFilter) equal(g streamFilter) bool {
	return slices.Equal(f.types, g.types) && slices.Equal(f.to, g.to)
}

var errNotListening = errors.New("the listener has not started")

// NewMonitor returns the Monitor of the named host. Until Run has begun to listen, no guest with streams counts as able
// to trip.
func NewMonitor(cfg *config.Live, host string, log *slog.Logger) *Monitor {
	return &Monitor{config: cfg, host: host, log: log, start: time.Now(), listenErr: errNotListening,
		lastIncoming: -deadline.Forever, inputs: map[string]time.Duration{}}
}

// lock locks m.mu and applies the current configuration. A new stream is therefore supervised from the moment at which
// it is configured, even if the listener has not run since.
func (m *Monitor) lock() {
	m.mu.Lock()
	if s := m.config.Current(); s != m.snapshot {
		m.configure(s)
	}
}

// configure builds the stream tables from s. Streams that are unchanged keep their state.
func (m *Monitor) configure(s *config.Snapshot) {
	if len(m.goose)+len(m.sv) == 0 {
		m.processed = m.now()
	}
	previous, anywhere := m.guests, false
	m.snapshot, m.filter, m.broken = s, streamFilter{}, map[string]error{}
	m.guests, m.goose, m.sv = map[string][]*followed{}, map[string][]*followed{}, map[string][]*followed{}
	for _, g := range s.Guests {
		for _, ofPartner := range []bool{false, true} {
			name := publisher(g.Name, ofPartner)
			list, err := expect(g, ofPartner)
			if err != nil {
				m.log.Warn("the streams of a guest are unknown", "guest", g.Name, "error", err)
				m.broken[name] = err
			}
			for _, e := range list {
				f := follow(e, m.processed)
				if i := slices.IndexFunc(previous[name],
					func(f *followed) bool { return reflect.DeepEqual(f.expected, e) }); i >= 0 {
					f = previous[name][i]
					previous[name] = slices.Delete(previous[name], i, i+1)
				}
				m.add(name, f)
				if anywhere = anywhere || e.address == nil; e.address != nil &&
					!slices.Contains(m.filter.to, *e.address) {
					m.filter.to = append(m.filter.to, *e.address)
				}
			}
		}
	}
	if anywhere {
		m.filter.to = nil
	}
	if len(m.goose) > 0 {
		m.filter.types = append(m.filter.types, goose.EtherType)
	}
	if len(m.sv) > 0 {
		m.filter.types = append(m.filter.types, sv.EtherType)
	}
}

func (m *Monitor) add(publisher string, f *followed) {
	m.guests[publisher] = append(m.guests[publisher], f)
	if e := f.expected; e.Kind == deadline.GOOSE {
		m.goose[e.Ref] = append(m.goose[e.Ref], f)
	} else {
		m.sv[e.Ref] = append(m.sv[e.Ref], f)
	}
}

func (m *Monitor) currentFilter() streamFilter {
	m.lock()
	defer m.mu.Unlock()
	return m.filter
}

// publisher returns the key for a guest's streams or, if ofPartner is set, for the streams of its partner outside the
// site. The partner's key is never a valid guest name.
func publisher(guest string, ofPartner bool) string {
	if ofPartner {
		return "outside the site (of " + guest + ")"
	}
	return guest
}

// Name implements alarm.Source.
func (m *Monitor) Name() string { return "stream definitions" }

// Read implements alarm.Source. It returns an alarm for each guest whose streams cannot be determined.
func (m *Monitor) Read(context.Context) (alarms []api.Alarm, _ error) {
	m.lock()
	defer m.mu.Unlock()
	for _, g := range m.snapshot.Guests {
		if err := errors.Join(m.broken[publisher(g.Name, false)], m.broken[publisher(g.Name, true)]); err != nil {
			alarms = append(alarms, api.NewAlarm(api.AlarmStreamsNotKnown, api.Subject{Guest: g.Name},
				"the streams of guest "+g.Name+" are unknown: "+err.Error()))
		}
	}
	return alarms, nil
}

func (m *Monitor) now() time.Duration { return time.Since(m.start) }

// Run listens until ctx ends. It opens no socket while the site has no streams.
func (m *Monitor) Run(ctx context.Context) error {
	return config.Follow(ctx, m.config, m.bridge, func(ctx context.Context, bridge string) error {
		defer m.setListenErr(errNotListening)
		for bridge != "" && ctx.Err() == nil {
			m.setListenErr(m.listen(ctx, bridge))
			clock.Pause(ctx, retryAfter)
		}
		return nil
	})
}

// bridge returns the bridge to listen at, or "" if no guest has streams.
func (m *Monitor) bridge(s *config.Snapshot) string {
	if !hasStreams(s) {
		return ""
	}
	self, _ := s.Host(m.host)
	return self.BusBridge
}

func (m *Monitor) setListenErr(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.listenErr = err
}

// listen receives at the uplink of the named bridge until the uplink changes or an error occurs.
func (m *Monitor) listen(ctx context.Context, name string) error {
	uplink, err := bridge.Uplink(name)
	if err != nil {
		return err
	}
	filter := m.currentFilter()
	conn, err := ether.OpenStreams(uplink, filter.to, filter.types...)
	if err != nil {
		return err
	}
	defer conn.Close()
	m.begin()
	checked := time.Now()
	for ctx.Err() == nil {
		if next := m.currentFilter(); !next.equal(filter) {
			filter = next
			if err := conn.SetStreams(filter.to, filter.types...); err != nil {
				return err
			}
		}
		from := time.Now()
		if from.Sub(checked) > reopenAfter {
			now, err := bridge.Uplink(name)
			if err != nil {
				return err
			}
			if now != uplink {
				return fmt.Errorf("the port of bridge %s to the station bus has changed to %s", name, now)
			}
			checked = from
		}
		frame, err := conn.Receive(from.Add(receiveTimeout))
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			m.recordIdle(from)
		case err != nil:
			return err
		default:
			m.receive(frame)
		}
	}
	return ctx.Err()
}

// begin marks the start of listening. No stream is considered late because of the time in which nothing listened.
func (m *Monitor) begin() {
	m.lock()
	defer m.mu.Unlock()
	now := m.now()
	m.starve(now - m.processed)
	m.listenErr, m.processed = nil, now
}

func (m *Monitor) starve(d time.Duration) {
	for _, list := range m.guests {
		for _, f := range list {
			f.Starved(d)
		}
	}
}

// recordIdle records that no frame was queued at the time from, and that none has arrived since. If the listener woke
// up late, the kernel may have lacked the CPU time to receive frames too, so no stream is considered late because of
// that delay.
func (m *Monitor) recordIdle(from time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.processed = max(m.processed, from.Sub(m.start))
	if late := time.Since(from) - receiveTimeout; late > wakingSlack {
		m.starve(late)
	}
}

// receive processes a received frame. The kernel's timestamp uses the wall clock, which can be stepped. Only the
// frame's age is therefore used, clamped to the period between the last processed time and now.
func (m *Monitor) receive(f ether.Frame) {
	m.lock()
	defer m.mu.Unlock()
	now := m.now()
	at := max(m.processed, now-max(0, time.Since(f.Received)))
	m.processed = at
	if !f.Leaving {
		m.lastIncoming = max(m.lastIncoming, at)
	}
	switch f.EtherType {
	case goose.EtherType:
		g, err := goose.Unmarshal(f.Payload)
		if err != nil {
			return // a malformed frame cannot be attributed to a stream
		}
		for _, s := range m.goose[g.PDU.GocbRef] {
			s.receiveGOOSE(at, g)
		}
	case sv.EtherType:
		g, err := sv.Unmarshal(f.Payload)
		if err != nil {
			return
		}
		for _, a := range g.ASDUs {
			for _, s := range m.sv[a.SvID] {
				if s.expected.address == nil || *s.expected.address == f.Dst {
					s.receiveSV(at, g.Simulated, a)
				}
			}
		}
	}
}
