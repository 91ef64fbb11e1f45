package stationbus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"bumpless/ha/replicated"
	"bumpless/watchdog/deadline"
)

// Guest is a guest's streams as this host hears them; never nil.
func (m *Monitor) Guest(name string) []deadline.Result { return m.published(name) }

// PartnerOutside is the streams of a guest's partner outside of the site.
func (m *Monitor) PartnerOutside(guest string) []deadline.Result {
	return m.published(publisher(guest, true))
}

func (m *Monitor) published(publisher string) []deadline.Result {
	m.lock()
	defer m.mu.Unlock()
	list := []deadline.Result{}
	blind := m.blind()
	for _, f := range m.guests[publisher] {
		r := f.Judge(m.looked)
		if blind != "" {
			r.State, r.Why = deadline.Unknown, blind
		}
		list = append(list, r)
	}
	if err := m.broken[publisher]; err != nil {
		list = append(list, deadline.Result{State: deadline.Unknown, Why: err.Error()})
	}
	return list
}

// blind says why nothing is known just now, "" when the listener is up to date.
func (m *Monitor) blind() string {
	if m.deaf != nil {
		return "this host does not hear the station bus: " + m.deaf.Error()
	}
	if behind := m.now() - m.looked; behind > blindAfter {
		return fmt.Sprintf("this host is too busy to listen: it is %d ms behind", behind.Milliseconds())
	}
	return ""
}

// Unable says why one of a guest's partners, or the one outside of the site, is not proved able
// to trip, "" when all are. A partner without streams is not judged here.
func (m *Monitor) Unable(guest string, partners []string) string {
	for _, p := range append(slices.Clip(partners), publisher(guest, true)) {
		if why := deadline.Able(p, m.published(p)); why != "" {
			return why
		}
	}
	return ""
}

// burst says why the guest should not be stopped now for so long.
func (m *Monitor) burst(guest string, stop time.Duration) string {
	m.lock()
	defer m.mu.Unlock()
	for _, f := range m.guests[guest] {
		if why := f.Burst(m.now(), stop); why != "" {
			return why
		}
	}
	return ""
}

const (
	// gateWait is how long a stop waits for a partner that is late for a moment, and for the
	// end of an event's burst. The guest runs on, and so do the passes of its move.
	gateWait  = 5 * time.Second
	gateEvery = 10 * time.Millisecond
)

// MayStop returns nil once the guest may be stopped for so long: its partners are proved able
// to trip, unless the move is forced, and it repeats no protection event. The error says
// what is in the way.
func (m *Monitor) MayStop(ctx context.Context, guest string, partners []string, force bool, stop time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, gateWait)
	defer cancel()
	for {
		why := ""
		if !force {
			why = m.Unable(guest, partners)
		}
		if why == "" {
			why = m.burst(guest, stop)
		}
		if why == "" {
			return nil
		}
		select {
		case <-time.After(gateEvery):
		case <-ctx.Done():
			return errors.New(why)
		}
	}
}

// Partners of a guest that should run: the others of its redundancy group.
func Partners(s replicated.State, guest string) (names []string) {
	group := s.Guests[guest].Group
	for _, g := range s.Guests {
		if group != "" && g.Group == group && g.Name != guest && g.WantRunning {
			names = append(names, g.Name)
		}
	}
	slices.Sort(names)
	return names
}

// momentWait is how long an order waits for a partner that is late for a moment.
const momentWait = time.Second

// UnableOf says, for each of the guests with a partner that is not proved able to trip, why.
func (m *Monitor) UnableOf(ctx context.Context, s replicated.State, guests []string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, momentWait)
	defer cancel()
	for {
		unable := map[string]string{}
		for _, g := range guests {
			if why := m.Unable(g, Partners(s, g)); why != "" {
				unable[g] = why
			}
		}
		if len(unable) == 0 {
			return nil
		}
		select {
		case <-time.After(gateEvery):
		case <-ctx.Done():
			return unable
		}
	}
}
