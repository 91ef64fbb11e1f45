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

	"bumpless/appliance/config"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/clock"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
	"bumpless/watchdog/deadline"
)

const (
	// lookEvery is how long the listener waits for a frame before it says that there was none.
	lookEvery = 20 * time.Millisecond
	// wakingSlack is how late a waiting process is woken on a machine that is not busy.
	wakingSlack = 5 * time.Millisecond
	// blindAfter so long without a look nothing is said about any stream.
	blindAfter = 250 * time.Millisecond
	// reopenAfter the bridge's uplink is looked for again.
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
	snapshot *config.Snapshot // from which the following fields were built
	filter   streamFilter
	guests   map[string][]*followed
	broken   map[string]error       // by guest: its SCL file cannot be read
	goose    map[string][]*followed // by gocbRef
	sv       map[string][]*followed // by svID, which may repeat with another address

	looked time.Duration // every frame that came before has been taken in
	deaf   error         // nothing is heard
}

// streamFilter selects the frames that the kernel passes to a Monitor.
type streamFilter struct {
	types []uint16
	to    []ether.Addr // nil if some stream may have any destination
}

func (f streamFilter) equal(g streamFilter) bool {
	return slices.Equal(f.types, g.types) && slices.Equal(f.to, g.to)
}

var errNotListening = errors.New("it has not begun to listen")

// NewMonitor returns the Monitor of the named host. Until Run listens, no guest with streams is proved able
// to trip.
func NewMonitor(cfg *config.Live, host string, log *slog.Logger) *Monitor {
	return &Monitor{config: cfg, host: host, log: log, start: time.Now(), deaf: errNotListening}
}

// lock locks m.mu and applies the current configuration. A stream therefore counts from the moment at which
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
		m.looked = m.now()
	}
	previous, anywhere := m.guests, false
	m.snapshot, m.filter, m.broken = s, streamFilter{}, map[string]error{}
	m.guests, m.goose, m.sv = map[string][]*followed{}, map[string][]*followed{}, map[string][]*followed{}
	for _, g := range s.Guests {
		for _, ofPartner := range []bool{false, true} {
			name := publisher(g.Name, ofPartner)
			list, err := expect(g, ofPartner)
			if err != nil {
				m.log.Warn("streams of a guest are not known", "guest", g.Name, "error", err)
				m.broken[name] = err
			}
			for _, e := range list {
				f := follow(e, m.looked)
				if i := slices.IndexFunc(previous[name], func(f *followed) bool { return reflect.DeepEqual(f.expected, e) }); i >= 0 {
					f = previous[name][i]
					previous[name] = slices.Delete(previous[name], i, i+1)
				}
				m.add(name, f)
				if anywhere = anywhere || e.address == nil; e.address != nil && !slices.Contains(m.filter.to, *e.address) {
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

// publisher is a guest, or its partner outside of the site, which no guest is called like.
func publisher(guest string, ofPartner bool) string {
	if ofPartner {
		return "outside the site (of " + guest + ")"
	}
	return guest
}

func (m *Monitor) now() time.Duration { return time.Since(m.start) }

// Run listens until ctx ends. It opens no socket while the site has no streams.
func (m *Monitor) Run(ctx context.Context) error {
	return config.Follow(ctx, m.config, m.bridge, func(ctx context.Context, bridge string) error {
		defer m.setDeaf(errNotListening)
		for bridge != "" && ctx.Err() == nil {
			m.setDeaf(m.listen(ctx, bridge))
			clock.Pause(ctx, retryAfter)
		}
		return nil
	})
}

// bridge returns the bridge to listen at, or "" if no guest has streams.
func (m *Monitor) bridge(s *config.Snapshot) string {
	if !slices.ContainsFunc(s.Guests, func(g config.Guest) bool { return len(g.Streams) > 0 }) {
		return ""
	}
	self, _ := s.Host(m.host)
	return self.BusBridge
}

func (m *Monitor) setDeaf(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.deaf = err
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
				return fmt.Errorf("bridge %s has another port to the station bus than before: %s", name, now)
			}
			checked = from
		}
		frame, err := conn.Receive(from.Add(lookEvery))
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			m.nothing(from)
		case err != nil:
			return err
		default:
			m.hear(frame)
		}
	}
	return ctx.Err()
}

// begin to hear: for as long as nobody listened nothing can be said.
func (m *Monitor) begin() {
	m.lock()
	defer m.mu.Unlock()
	now := m.now()
	m.starve(now - m.looked)
	m.deaf, m.looked = nil, now
}

func (m *Monitor) starve(d time.Duration) {
	for _, list := range m.guests {
		for _, f := range list {
			f.Starved(d)
		}
	}
}

// nothing came since from, when no frame waited. A listener that was woken late was kept from
// running, and so may the kernel have been that receives frames.
func (m *Monitor) nothing(from time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.looked = max(m.looked, from.Sub(m.start))
	if late := time.Since(from) - lookEvery; late > wakingSlack {
		m.starve(late)
	}
}

// hear a frame. The kernel's time stamp says when it came, on a clock that may be set
// meanwhile: only its age is used, and only as far as it can be true.
func (m *Monitor) hear(f ether.Frame) {
	m.lock()
	defer m.mu.Unlock()
	now := m.now()
	at := max(m.looked, now-max(0, time.Since(f.Received)))
	m.looked = at
	switch f.EtherType {
	case goose.EtherType:
		g, err := goose.Unmarshal(f.Payload)
		if err != nil {
			return // it says nothing of any stream
		}
		for _, s := range m.goose[g.PDU.GocbRef] {
			s.hearGOOSE(at, g)
		}
	case sv.EtherType:
		g, err := sv.Unmarshal(f.Payload)
		if err != nil {
			return
		}
		for _, a := range g.ASDUs {
			for _, s := range m.sv[a.SvID] {
				if s.expected.address == nil || *s.expected.address == f.Dst {
					s.hearSV(at, g.Simulated, a)
				}
			}
		}
	}
}
