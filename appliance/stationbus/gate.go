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

// Guest returns the state of a guest's streams as received on this host. The result is never nil.
func (m *Monitor) Guest(name string) []deadline.Result { return m.published(name) }

// PartnerOutside returns the state of the streams of a guest's partner outside the site, such as a hardware relay.
func (m *Monitor) PartnerOutside(guest string) []deadline.Result {
	return m.published(publisher(guest, true))
}

func (m *Monitor) published(publisher string) []deadline.Result {
	m.lock()
	defer m.mu.Unlock()
	list := []deadline.Result{}
	blind, blindFor := m.unknownReason()
	for _, f := range m.guests[publisher] {
		r := f.Evaluate(m.processed)
		if blind != "" {
			if r.State != deadline.OnTime {
				r.For = deadline.Forever // a fault must not disappear while this host is busy
			}
			r.State, r.Why, r.Overdue, r.For = deadline.Unknown, blind, false, max(r.For, blindFor)
		}
		list = append(list, r)
	}
	if err := m.broken[publisher]; err != nil {
		list = append(list, deadline.Result{State: deadline.Unknown, Why: err.Error(), For: deadline.Forever})
	}
	return list
}

// unknownReason returns the reason why the streams' state is currently unknown, and for how long it has been. The
// reason is "" if the listener is up to date.
func (m *Monitor) unknownReason() (string, time.Duration) {
	if m.listenErr != nil {
		return "this host cannot receive from the station bus: " + m.listenErr.Error(), deadline.Forever
	}
	if behind := m.now() - m.processed; behind > maxLag {
		return fmt.Sprintf("this host is too busy to listen: it is %d ms behind", behind.Milliseconds()), behind
	}
	return "", 0
}

// Unable returns the reason why one of a guest's partners, including a partner outside the site, is not proved able
// to trip. It returns "" if all are.
func (e Evidence) Unable(guest string) string {
	const text = "its partner %s is not proved able to trip: %s"
	for _, p := range Partners(e.State, guest) {
		if obstacle := e.Ability(p).Obstacle(); obstacle != "" {
			return fmt.Sprintf(text, p, obstacle)
		}
	}
	if a, ok := e.ExternalPartner(guest); ok && a.Obstacle() != "" {
		return fmt.Sprintf(text, publisher(guest, true), a.Obstacle())
	}
	return ""
}

// burst returns the reason why pausing the guest for stop would interrupt the retransmission of a GOOSE event, or "".
func (m *Monitor) burst(guest string, stop time.Duration) string {
	m.lock()
	defer m.mu.Unlock()
	for _, f := range m.guests[guest] {
		if reason := f.Burst(m.now(), stop); reason != "" {
			return reason
		}
	}
	return ""
}

const (
	// gateTimeout is how long a move waits for a briefly late partner, or for the retransmissions of an event to end.
	// Meanwhile the guest keeps running and the move keeps copying memory.
	gateTimeout  = 5 * time.Second
	gateInterval = 10 * time.Millisecond
)

// MayStop waits until the guest may be paused for the duration stop. Its partners must be proved able to trip, unless
// force is set, and it must not be retransmitting a protection event. After 5 s, MayStop returns the obstacle as an
// error.
func (m *Monitor) MayStop(
	ctx context.Context, evidence func() Evidence, guest string, force bool, stop time.Duration,
) error {
	ctx, cancel := context.WithTimeout(ctx, gateTimeout)
	defer cancel()
	for {
		reason := ""
		if !force {
			reason = evidence().Unable(guest)
		}
		if reason == "" {
			reason = m.burst(guest, stop)
		}
		if reason == "" {
			return nil
		}
		select {
		case <-time.After(gateInterval):
		case <-ctx.Done():
			return errors.New(reason)
		}
	}
}

// Partners returns the other guests of a guest's redundancy group whose desired state is running, sorted by name.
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

// partnerTimeout is how long an API request waits for a partner that is briefly late.
const partnerTimeout = time.Second

// UnableOf returns the result of Unable for each guest whose partner is not proved able to trip, or nil if there is
// none. It waits up to 1 s for late partners.
func UnableOf(ctx context.Context, evidence func() Evidence, guests []string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, partnerTimeout)
	defer cancel()
	for {
		unable, e := map[string]string{}, evidence()
		for _, g := range guests {
			if reason := e.Unable(g); reason != "" {
				unable[g] = reason
			}
		}
		if len(unable) == 0 {
			return nil
		}
		select {
		case <-time.After(gateInterval):
		case <-ctx.Done():
			return unable
		}
	}
}
