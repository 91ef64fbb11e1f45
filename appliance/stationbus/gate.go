//go:build linux

package stationbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/appliance/api"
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
				// treat the state as long-standing, so that a fault does not disappear while this host is too busy to
				// listen
				r.For = deadline.Forever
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

// Observations returns whether each guest is able to trip, in the form that ha/replicated needs to decide whether a
// guest may be interrupted. A guest does not count as able if its server's report is older than maxAge, because that
// server may have failed since.
func (e Evidence) Observations(maxAge time.Duration) replicated.Observations {
	o := replicated.Observations{Index: e.State.Index, Guests: map[string]replicated.Ability{}}
	for name, g := range e.State.Guests {
		a := e.Ability(name)
		if e.Reports[g.Owner].Age > maxAge {
			a.Doubt = cmp.Or(a.Doubt, "its server "+g.Owner+" does not answer")
		}
		// An impaired guest that still publishes cannot be relied on, but it may trip.
		mayTrip := a.Able() || a.Condition == api.ConditionUnknown ||
			a.Condition == api.ConditionImpaired && e.definition(name).Publishes()
		relay, external := e.ExternalPartner(name)
		o.Guests[name] = replicated.Ability{
			Obstacle:         replicated.Clip(a.Obstacle()),
			Unable:           !mayTrip,
			Unsupervised:     e.Unsupervised(name),
			External:         external,
			ExternalObstacle: replicated.Clip(relay.Obstacle()),
		}
	}
	return o
}

// Unable returns the reason why the guest's bay would have no working redundant protection while the guest is paused
// for a move, or "" if it would have one.
func (e Evidence) Unable(guest string) string {
	return e.State.Unprotected(guest, e.Observations(deadline.Forever))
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
	// gateTimeout is how long a move waits before it pauses the guest, if the frames of the guest's redundant partner
	// are briefly late or a GOOSE event is still being retransmitted. Meanwhile the guest keeps running and the move
	// keeps copying memory.
	gateTimeout  = 5 * time.Second
	gateInterval = 10 * time.Millisecond
)

// MayStop waits until the guest may be paused for the duration stop. That requires that a redundant partner is known to
// be able to trip, unless force is set, and that no protection event is being retransmitted. If that is not the case
// within 5 s, MayStop returns the reason as an error.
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
