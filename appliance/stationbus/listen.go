package stationbus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/bridge"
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

// Monitor follows the streams of all guests of the site.
type Monitor struct {
	site   []config.Guest
	bridge string
	log    *slog.Logger
	start  time.Time
	types  []uint16     // of Run alone, as to is
	to     []ether.Addr // nil: some stream may come to any address

	mu     sync.Mutex
	guests map[string][]*followed
	broken map[string]error       // by guest: its SCL file cannot be read
	goose  map[string][]*followed // by gocbRef
	sv     map[string][]*followed // by svID, which may repeat with another address
	looked time.Duration          // every frame that came before has been taken in
	deaf   error                  // nothing is heard
}

// New returns a Monitor that has not begun: until it has, no guest with streams is proved able
// to trip.
func New(site config.Site, busBridge string, log *slog.Logger) *Monitor {
	m := &Monitor{site: site.Guests, bridge: busBridge, log: log, start: time.Now(), guests: map[string][]*followed{}, broken: map[string]error{},
		goose: map[string][]*followed{}, sv: map[string][]*followed{}, deaf: errors.New("it has not begun to listen")}
	for _, g := range site.Guests {
		for _, s := range g.Streams {
			m.broken[publisher(g.Name, s.OfPartner)] = errors.New("which streams it has is not read yet")
		}
	}
	return m
}

// read which streams the guests publish. An SCL file of some MB takes a second. One that cannot
// be read is logged, and keeps the guest from being proved able to trip.
func (m *Monitor) read() {
	anywhere := false
	for _, g := range m.site {
		for _, ofPartner := range []bool{false, true} {
			list, err := expect(g, ofPartner)
			if err != nil {
				m.log.Warn("streams of a guest are not known", "guest", g.Name, "error", err)
			}
			m.add(publisher(g.Name, ofPartner), list, err)
			for _, e := range list {
				if anywhere = anywhere || e.address == nil; e.address != nil && !slices.Contains(m.to, *e.address) {
					m.to = append(m.to, *e.address)
				}
			}
		}
	}
	m.mu.Lock()
	m.looked = m.now()
	m.mu.Unlock()
	if anywhere {
		m.to = nil
	}
	if len(m.goose) > 0 {
		m.types = append(m.types, goose.EtherType)
	}
	if len(m.sv) > 0 {
		m.types = append(m.types, sv.EtherType)
	}
}

// add the streams of a publisher, as far as they are known.
func (m *Monitor) add(publisher string, list []expected, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if delete(m.broken, publisher); err != nil {
		m.broken[publisher] = err
	}
	for _, e := range list {
		f := follow(e, m.now())
		m.guests[publisher] = append(m.guests[publisher], f)
		if e.Kind == deadline.GOOSE {
			m.goose[e.Ref] = append(m.goose[e.Ref], f)
		} else {
			m.sv[e.Ref] = append(m.sv[e.Ref], f)
		}
	}
}

// publisher is a guest, or its partner outside of the site, which no guest is called like.
func publisher(guest string, ofPartner bool) string {
	if ofPartner {
		return "outside the site (of " + guest + ")"
	}
	return guest
}

func (m *Monitor) now() time.Duration { return time.Since(m.start) }

// Run listens until ctx ends. A site without streams costs nothing.
func (m *Monitor) Run(ctx context.Context) {
	if m.read(); len(m.types) == 0 {
		return
	}
	for ctx.Err() == nil {
		err := m.listen(ctx)
		m.mu.Lock()
		m.deaf = err
		m.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(retryAfter):
		}
	}
}

// listen at the bridge's uplink, until it is another one or an error comes.
func (m *Monitor) listen(ctx context.Context) error {
	uplink, err := bridge.Uplink(m.bridge)
	if err != nil {
		return err
	}
	conn, err := ether.OpenStreams(uplink, m.to, m.types...)
	if err != nil {
		return err
	}
	defer conn.Close()
	m.begin()
	checked := time.Now()
	for ctx.Err() == nil {
		from := time.Now()
		if from.Sub(checked) > reopenAfter {
			now, err := bridge.Uplink(m.bridge)
			if err != nil {
				return err
			}
			if now != uplink {
				return fmt.Errorf("bridge %s has another port to the station bus than before: %s", m.bridge, now)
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
	m.mu.Lock()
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
	m.mu.Lock()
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
