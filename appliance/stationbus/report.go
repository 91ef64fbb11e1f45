//go:build linux

package stationbus

import (
	"cmp"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/replicated"
	"bumpless/watchdog/deadline"
)

// Report returns this host's observations of the station bus and of all streams. The caller adds the local instances.
func (m *Monitor) Report() api.GuestsReport {
	m.lock()
	r := api.GuestsReport{
		CutOff:  replicated.Clip(m.cutOff),
		QuietMs: (m.now() - m.lastIncoming).Milliseconds(),
		Guests:  map[string]api.GuestReport{},
	}
	guests := m.snapshot.Guests
	m.mu.Unlock()
	for _, g := range guests {
		if len(g.Streams) > 0 {
			r.Guests[g.Name] = api.GuestReport{
				Streams: summarize(m.Guest(g.Name)),
				Partner: summarize(m.PartnerOutside(g.Name)),
			}
		}
	}
	return r
}

func summarize(streams []deadline.Result) api.StreamsReport {
	r := api.StreamsReport{Count: len(streams)}
	for _, s := range streams {
		if f := FaultOf(s); f != nil {
			r.Faults = append(r.Faults, *f)
		}
		if s.Overdue {
			r.Overdue++
		}
	}
	slices.SortStableFunc(r.Faults, func(a, b api.StreamFault) int { return cmp.Compare(b.ForMs, a.ForMs) })
	r.Faults = r.Faults[:min(len(r.Faults), api.MaxStreamFaults)]
	return r
}

// FaultOf returns the description of a stream that is not on time, or nil if it is.
func FaultOf(s deadline.Result) *api.StreamFault {
	if s.State == deadline.OnTime {
		return nil
	}
	return &api.StreamFault{
		Kind:      s.Kind,
		Ref:       s.Ref,
		State:     s.State,
		Reason:    replicated.Clip(s.Why),
		Overdue:   s.Overdue,
		ForMs:     s.For.Milliseconds(),
		MissingMs: s.Missing.Milliseconds(),
	}
}

// hasStreams reports whether any guest of the site has streams.
func hasStreams(s *config.Snapshot) bool {
	return slices.ContainsFunc(s.Guests, func(g config.Guest) bool { return len(g.Streams) > 0 })
}
