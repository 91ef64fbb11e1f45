package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/testbed/emulator"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/refsite"
)

// period is a span of time.
type period struct{ from, to time.Time }

func (p period) length() time.Duration { return p.to.Sub(p.from) }

func (p period) contains(t time.Time) bool { return !t.Before(p.from) && !t.After(p.to) }

// widen returns p with d added at both ends.
func (p period) widen(d time.Duration) period { return period{p.from.Add(-d), p.to.Add(d)} }

// capture is everything that the listener has recorded, and the faults that were injected. It contains nothing that
// the site has reported.
type capture struct {
	began, ended time.Time
	// reports and trips hold the frames of each guest's two streams, sorted by time.
	reports, trips map[string]observer.Sightings
	faults         []period
	wipe           wipe

	interval     time.Duration // between two reports of a guest
	tripInterval time.Duration // between two frames of a trip stream while nothing changes
	budget       time.Duration // the longest blackout of a guest that keeps running
	faultLength  time.Duration
	clockError   time.Duration // the largest offset of a host's wall clock
}

// capture returns what the listener has recorded so far.
func (s *story) capture() capture {
	s.mu.Lock()
	faults := slices.Clone(s.faults)
	s.mu.Unlock()
	relay := s.site.Guest(refsite.Main1).Settings
	c := capture{
		began:        s.began,
		ended:        s.now(),
		reports:      map[string]observer.Sightings{},
		trips:        map[string]observer.Sightings{},
		faults:       faults,
		wipe:         s.wipe,
		budget:       s.site.Budget,
		interval:     relay.GoosePeriod,
		tripInterval: relay.TripMaxTime,
		faultLength:  refsite.FaultLength,
	}
	if s.site.Image != "" {
		c.clockError = emulator.ClockError
	}
	for _, guest := range refsite.Guests {
		settings := s.site.Guest(guest).Settings
		c.reports[guest] = s.site.Bus.Between(settings.GocbRef, c.began, c.ended)
		c.trips[guest] = s.site.Bus.Between(settings.TripRef, c.began, c.ended)
	}
	return c
}

// allowance is what a step may do to the guests. The zero value allows only moves within the budget.
type allowance struct {
	restarts    []string // guests that may be down and boot again
	unprotected bool     // both protections may be down at the same time
}

// check returns an error for each promise that was broken during p.
func (c capture) check(p period, allowed allowance) error {
	var errs []error
	for _, guest := range refsite.Guests {
		if err := c.checkGuest(guest, p, slices.Contains(allowed.restarts, guest)); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", guest, err))
		}
	}
	// A fault that began in a gap this long could end without a trip.
	if gap := longestGap(c.bay(), p); gap.length() > c.faultLength && !allowed.unprotected {
		errs = append(errs, fmt.Errorf("at %s, both protections were silent for %v", c.at(gap.from), gap.length()))
	}
	for _, fault := range c.faults {
		if p.contains(fault.from) && len(c.tripped(fault)) == 0 {
			errs = append(errs, fmt.Errorf("no protection tripped for the fault at %s", c.at(fault.from)))
		}
	}
	for _, guest := range refsite.Protections {
		for _, x := range within(c.trips[guest], p) {
			// A protection that was paused sees the samples late.
			caused := func(f period) bool { return period{f.from, f.to.Add(c.budget + c.faultLength)}.contains(x.At) }
			if x.Report.Trip && x.SqNum == 0 && !slices.ContainsFunc(c.faults, caused) {
				errs = append(errs, fmt.Errorf("%s tripped at %s without a fault", guest, c.at(x.At)))
			}
		}
	}
	return errors.Join(errs...)
}

// checkGuest returns an error for the first promise that was broken for one guest during p.
func (c capture) checkGuest(guest string, p period, mayRestart bool) error {
	all := c.reports[guest]
	if n := within(all, p).MaxInstances(); n > 1 {
		return fmt.Errorf("%d instances ran at the same time", n)
	}
	var written uint64 // the highest number of acknowledged disk writes so far
	var ended []uint32 // boots that another boot has followed
	for i, x := range all {
		r, rebooted := x.Report, i > 0 && x.Report.BootID != all[i-1].Report.BootID
		if rebooted {
			ended = append(ended, all[i-1].Report.BootID)
		}
		if rebooted && c.wipe.contains(x.At) {
			written = min(written, c.wipe.written) // a restore loses the writes after the backup
		}
		switch {
		case !p.contains(x.At):
		case slices.Contains(ended, r.BootID):
			return fmt.Errorf("at %s, an old instance published after its successor", c.at(x.At))
		case rebooted && !mayRestart:
			return fmt.Errorf("at %s, it had been restarted", c.at(x.At))
		case r.CorruptPages > 0 || r.DiskCorrupt > 0:
			return fmt.Errorf("at %s, it had found %d corrupt pages and %d corrupt disk blocks",
				c.at(x.At), r.CorruptPages, r.DiskCorrupt)
		case hasReadDisk(x) && r.DiskWritten < written:
			return fmt.Errorf("at %s, its disk had lost %d acknowledged writes", c.at(x.At), written-r.DiskWritten)
		}
		written = max(written, r.DiskWritten)
	}
	if gap := longestGap(all, p); gap.length()-c.interval > c.budget && !mayRestart {
		return fmt.Errorf("at %s, it was silent for %v; its budget is %v", c.at(gap.from), gap.length(), c.budget)
	}
	return nil
}

// hasReadDisk reports whether a guest has counted the writes on its disk. Its first such report after a boot has the
// exact count, because the guest writes only after it.
func hasReadDisk(x observer.Sighting) bool {
	return x.Report.DiskWritten > 0 || x.Report.DiskPasses > 0
}

// takeover returns the guest's last report before its host lost power at cut, and the first report of the next boot
// about its disk. It returns an error unless the guest was writing, and another host has it with all those writes.
func (c capture) takeover(guest string, cut time.Time) (last, next observer.Sighting, err error) {
	all := c.reports[guest]
	i := firstFrom(all, cut)
	if i == 0 {
		return last, next, errors.New("it had not published before the power cut")
	}
	last = all[i-1]
	first := all[slices.IndexFunc(all, func(x observer.Sighting) bool {
		return x.Report.BootID == last.Report.BootID && (hasReadDisk(x) || x == last)
	})]
	for _, next = range all[i:] {
		switch {
		case next.Report.BootID == last.Report.BootID:
			last = next
			continue
		case !hasReadDisk(next):
			continue
		case last.Report.DiskWritten == first.Report.DiskWritten:
			err = errors.New("it had not written to its disk before the power cut")
		case next.Source == last.Source:
			err = fmt.Errorf("it booted on %s again", next.Source)
		case next.Report.DiskWritten < last.Report.DiskWritten:
			err = fmt.Errorf("its disk had lost %d acknowledged writes", last.Report.DiskWritten-next.Report.DiskWritten)
		}
		return last, next, err
	}
	return last, next, errors.New("it has not read its disk since the power cut")
}

// at formats a time as the story prints it.
func (c capture) at(t time.Time) string { return fmt.Sprintf("%.1f s", t.Sub(c.began).Seconds()) }

// trip returns the frame with which the guest tripped while the fault current flowed.
func (c capture) trip(guest string, fault period) (observer.Sighting, bool) {
	return c.trips[guest].Trip(fault.from, fault.to)
}

// tripped returns the protections that tripped for the fault.
func (c capture) tripped(fault period) []string {
	return slices.DeleteFunc(slices.Clone(refsite.Protections), func(guest string) bool {
		_, ok := c.trip(guest, fault)
		return !ok
	})
}

// bay returns the reports of both protections.
func (c capture) bay() observer.Sightings {
	return merge(c.reports[refsite.Main1], c.reports[refsite.Main2])
}

func merge(a, b observer.Sightings) observer.Sightings {
	all := slices.Concat(a, b)
	slices.SortStableFunc(all, func(x, y observer.Sighting) int { return x.At.Compare(y.At) })
	return all
}

// firstFrom returns the index of the first frame that is not before t.
func firstFrom(seen observer.Sightings, t time.Time) int {
	i, _ := slices.BinarySearchFunc(seen, t, func(x observer.Sighting, t time.Time) int { return x.At.Compare(t) })
	return i
}

// within returns the frames during p.
func within(seen observer.Sightings, p period) observer.Sightings {
	from := firstFrom(seen, p.from)
	return seen[from:max(from, firstFrom(seen, p.to))]
}

// longestGap returns the longest part of p without a frame. The time before the very first frame does not count.
func longestGap(seen observer.Sightings, p period) (longest period) {
	var gap period
	if firstFrom(seen, p.from) > 0 {
		gap.from = p.from
	}
	for _, x := range append(slices.Clip(within(seen, p)), observer.Sighting{At: p.to}) {
		if gap.to = x.At; !gap.from.IsZero() && gap.length() > longest.length() {
			longest = gap
		}
		gap.from = x.At
	}
	return longest
}
