package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"bumpless/appliance/evidence"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/refsite"
)

// awaitRecords waits until the site has a record of all that the listener has seen, and returns the records.
func (s *story) awaitRecords() (exported []byte, records []evidence.Record, err error) {
	err = s.await("the last records to be signed", time.Second, func() (err error) {
		if exported, err = s.quietly("history", "export"); err != nil {
			return err
		}
		if records, err = parseRecords(exported); err != nil {
			return err
		}
		return errors.Join(complete(records), s.capture().allRecorded(records))
	})
	return exported, records, err
}

// verifyRecords exports the signed records, verifies them offline, and compares them with the listener's capture.
func (s *story) verifyRecords() error {
	exported, records, err := s.awaitRecords()
	base := filepath.Join(s.options.Out, s.options.name()+"-records")
	if err := errors.Join(err, os.WriteFile(base+".jsonl", exported, 0o644)); err != nil {
		return err
	}
	if len(records) == 0 {
		s.logf("the selected steps leave no records")
		return nil
	}
	s.logf("$ bumpless history export > records.jsonl")
	if err := os.WriteFile(s.site.Laptop("records.jsonl"), exported, 0o644); err != nil {
		return err
	}
	if err := s.do("history", "verify", "--html", "records.html", "records.jsonl"); err != nil {
		return err
	}
	page, err := os.ReadFile(s.site.Laptop("records.html"))
	errs := []error{err, os.WriteFile(base+".html", page, 0o644)}
	c := s.capture()
	for _, r := range records {
		if err := c.checkRecord(r); err != nil {
			errs = append(errs, fmt.Errorf("record %s (%s): %w", r.ID, r.Text, err))
		} else {
			s.records++
		}
	}
	s.logf("%d of %d records agree with the listener in every figure", s.records, len(records))
	return errors.Join(errs...)
}

// parseRecords decodes the output of `bumpless history export`.
func parseRecords(exported []byte) (list []evidence.Record, err error) {
	for line := range bytes.Lines(exported) {
		var e evidence.Envelope
		if err := json.Unmarshal(line, &e); err != nil {
			return nil, fmt.Errorf("exported record %d: %w", len(list)+1, err)
		}
		r, err := e.Record()
		if err != nil {
			return nil, fmt.Errorf("exported record %d: %w", len(list)+1, err)
		}
		list = append(list, r)
	}
	return list, nil
}

func periodOf(r evidence.Record) period {
	return period{time.UnixMilli(r.BeganMs), time.UnixMilli(r.EndedMs)}
}

// complete returns an error if a chain has a hole. A host that was off fetches the records that it has missed.
func complete(records []evidence.Record) error {
	for _, r := range records {
		previous := func(x evidence.Record) bool { return x.Chain == r.Chain && x.Number == r.Number-1 }
		if r.Number > 1 && !slices.ContainsFunc(records, previous) {
			return fmt.Errorf("the record before %s is missing", r.ID)
		}
	}
	return nil
}

// allRecorded returns an error unless each move and each failover that the listener saw has a record.
func (c capture) allRecorded(records []evidence.Record) error {
	for _, guest := range refsite.Guests {
		for before, after := range changes(c.reports[guest]) {
			describes := func(r evidence.Record) bool {
				named := slices.ContainsFunc(r.Limits, func(l evidence.Limit) bool { return l.Guest == guest })
				return named && r.Kind != evidence.Drain && periodOf(r).widen(c.lag()).contains(after.At)
			}
			if before.Source != after.Source && !c.wipe.contains(after.At) && !slices.ContainsFunc(records, describes) {
				return fmt.Errorf("no record shows that %s came to %s at %s", guest, after.Source, c.at(after.At))
			}
		}
	}
	return nil
}

const (
	// portDelay is the largest difference between the times at which two ports see one frame.
	portDelay = 10 * time.Millisecond
	// stateLag is the largest difference between a change on the bus and the same change in the cluster state.
	stateLag = time.Second
)

// lag returns the largest difference between the time of a change on the bus and its time in a record.
func (c capture) lag() time.Duration { return stateLag + c.clockError }

// checkRecord returns an error for each figure of r that contradicts the capture.
func (c capture) checkRecord(r evidence.Record) error {
	p := periodOf(r)
	var errs []error
	for _, m := range r.Measured {
		if err := c.checkMeasurement(m); err != nil {
			errs = append(errs, fmt.Errorf("%s's measurement of %s: %w", m.Host, m.Guest, err))
		}
	}
	for _, l := range r.Limits {
		if err := c.checkLimit(l, r); err != nil {
			errs = append(errs, fmt.Errorf("the %s of %s: %w", l.Metric, l.Guest, err))
		}
	}
	for _, s := range r.Stops {
		if s.Ms != nil {
			errs = append(errs, c.checkStop(s.Guest, *s.Ms, p.widen(c.lag())))
		}
	}
	for _, place := range r.Before {
		errs = append(errs, c.checkPlace("before", place, p.from))
	}
	for _, place := range r.After {
		errs = append(errs, c.checkPlace("after", place, p.to))
	}
	if (r.Kind == evidence.Move || r.Kind == evidence.Evacuation) && len(r.Limits) > 0 {
		errs = append(errs, c.checkMove(r, r.Limits[0].Guest))
	}
	return errors.Join(errs...)
}

// supervised returns the frames by which the site measures a guest, and their usual interval. For a protection, that
// is the stream in the SCD file.
func (c capture) supervised(guest string) (observer.Sightings, time.Duration) {
	if slices.Contains(refsite.Protections, guest) {
		return c.trips[guest], c.tripInterval
	}
	return c.reports[guest], c.interval
}

// inRange returns an error unless a record's figure is within the range that the listener measured.
func inRange(figure string, value, low, high float64) error {
	if value < low || value > high {
		return fmt.Errorf("%s is %.1f; the listener measured %.1f to %.1f", figure, value, max(0, low), high)
	}
	return nil
}

// about returns an error unless a record's figure in milliseconds differs from want by at most tolerance.
func about(figure string, ms float64, want, tolerance time.Duration) error {
	return inRange(figure, ms, milliseconds(want-tolerance), milliseconds(want+tolerance))
}

// gapsEnding returns the longest gap between two frames of which the second is in p.
func gapsEnding(frames observer.Sightings, p period) period {
	from, to := firstFrom(frames, p.from), firstFrom(frames, p.to)
	if from >= to {
		return period{}
	}
	length, began := frames[max(0, from-1):to].LargestGap()
	return period{began, began.Add(length)}
}

// gapAt returns the gap between two frames that contains t. It ends at c.ended if no frame follows.
func (c capture) gapAt(frames observer.Sightings, t time.Time) period {
	gap, i := period{c.began, c.ended}, firstFrom(frames, t)
	if i > 0 {
		gap.from = frames[i-1].At
	}
	if i < len(frames) {
		gap.to = frames[i].At
	}
	return gap
}

// checkMeasurement returns an error unless all figures of m agree with the capture at one offset of the host's clock.
func (c capture) checkMeasurement(m evidence.Measurement) error {
	for offset := -c.clockError; offset < c.clockError; offset += portDelay / 2 {
		if c.checkMeasurementAt(m, offset) == nil {
			return nil
		}
	}
	return c.checkMeasurementAt(m, 0)
}

func (c capture) checkMeasurementAt(m evidence.Measurement, offset time.Duration) error {
	at := func(us int64) time.Time { return time.UnixMicro(us).Add(offset) }
	if m.ToUs == 0 { // the host states that it did not listen
		return inRange("frames", float64(m.Frames), 0, 0)
	}
	p := period{at(m.FromUs), at(m.ToUs)}
	wide, narrow := p.widen(portDelay), p.widen(-portDelay)
	frames, interval := c.supervised(m.Guest)
	least := 0 // a host that states a problem may have missed frames
	if m.Measurable() {
		least = len(within(frames, narrow))
	}
	errs := []error{
		inRange("frames", float64(m.Frames), float64(least), float64(len(within(frames, wide)))),
		inRange("instances", float64(m.Instances), 0, float64(within(frames, wide).MaxInstances())),
		inRange("lost_goose", float64(m.LostGOOSE), 0, float64(lostFrames(frames, wide))),
		inRange("lost_sv", float64(m.LostSV), 0, 0), // the guests publish no Sampled Values
	}
	if !m.Measurable() {
		return errors.Join(errs...)
	}
	errs = append(errs, checkInterval(m.IntervalMs, interval, within(frames, p.widen(10*time.Second))))
	from := at(m.GapFromUs)
	if m.Ongoing {
		silence := c.gapAt(frames, narrow.to)
		return errors.Join(append(errs,
			inRange("gap_ms", m.GapMs, milliseconds(narrow.to.Sub(silence.from)), milliseconds(silence.length())))...)
	}
	stated := c.gapAt(frames, from.Add(at(m.GapToUs).Sub(from)/2))
	usual := time.Duration(m.IntervalMs * float64(time.Millisecond))
	return errors.Join(append(errs,
		inRange("gap_ms", m.GapMs, milliseconds(gapsEnding(frames, narrow).length()-portDelay),
			milliseconds(max(gapsEnding(frames, wide).length(), c.gapAt(frames, p.to).length())+portDelay)),
		about("the gap at gap_from_us", m.GapMs, stated.length(), portDelay),
		about("min_blackout_ms", *m.MinBlackoutMs, max(0, stated.length()-usual), portDelay))...)
}

// checkInterval returns an error unless a record's usual interval is the nominal one, or is within the gaps between the
// given frames, apart from the shortest and the longest. A daemon that has just started knows only a few seconds, in
// which a busy machine or a trip may have changed the interval.
func checkInterval(ms float64, nominal time.Duration, frames observer.Sightings) error {
	var gaps []time.Duration
	for i := 1; i < len(frames); i++ {
		gaps = append(gaps, frames[i].At.Sub(frames[i-1].At))
	}
	least, most := nominal-nominal/10, nominal+nominal/10
	if slices.Sort(gaps); len(gaps) > 2 {
		least, most = min(least, gaps[1]), max(most, gaps[len(gaps)-2])
	}
	return inRange("interval_ms", ms, milliseconds(least), milliseconds(most))
}

// lostFrames returns the number of frames that are missing from the state and sequence numbers during p.
func lostFrames(frames observer.Sightings, p period) (lost int) {
	for i := max(1, firstFrom(frames, p.from)); i < firstFrom(frames, p.to); i++ {
		switch a, b := frames[i-1], frames[i]; {
		case b.StNum > a.StNum:
			lost += int(b.StNum - a.StNum - 1 + b.SqNum)
		case b.StNum == a.StNum && b.SqNum > a.SqNum:
			lost += int(b.SqNum - a.SqNum - 1)
		}
	}
	return lost
}

// checkLimit compares a limit's value with the guest's reports, which are more frequent than its supervised stream.
func (c capture) checkLimit(l evidence.Limit, r evidence.Record) error {
	passed := r.Verdict == evidence.Passed
	if l.Measured == nil {
		if passed {
			return errors.New("it was not measured, but the verdict is passed")
		}
		return nil
	}
	p, reports := periodOf(r).widen(c.lag()), c.reports[l.Guest]
	value := float64(within(reports, p).MaxInstances())
	err := inRange("the value", *l.Measured, value, value)
	if l.Metric != evidence.Instances {
		blackout := max(0, c.silenceEnding(l.Guest, p).length()-c.interval)
		value, err = milliseconds(blackout), c.checkBlackout(l, blackout)
	}
	if err == nil && passed && !l.NoMax && value > l.Max {
		return fmt.Errorf("the listener measured %.1f and the limit is %v, but the verdict is passed", value, l.Max)
	}
	return err
}

// silenceEnding returns the longest gap between the guest's reports that ends in p. A guest that boots starts its
// supervised stream and its reports independently, so the first frame of either ends the gap.
func (c capture) silenceEnding(guest string, p period) period {
	reports := c.reports[guest]
	gap := gapsEnding(reports, p)
	if i := firstFrom(reports, gap.to); i > 0 && reports[i-1].Report.BootID != reports[i].Report.BootID {
		frames, _ := c.supervised(guest)
		if first := c.gapAt(frames, gap.from.Add(gap.length()/2)).to; first.Before(gap.to) {
			gap.to = first
		}
	}
	return gap
}

// checkBlackout compares the value and the bounds of a measured blackout or delay with the listener's blackout.
func (c capture) checkBlackout(l evidence.Limit, blackout time.Duration) error {
	// A host cannot see at which time between two frames of the supervised stream the guest stopped.
	_, interval := c.supervised(l.Guest)
	tolerance := interval + 2*c.interval
	if l.Bounds == nil {
		return about("the value", *l.Measured, blackout, tolerance)
	}
	least, most := l.Bounds[0], l.Bounds[1]
	errs := []error{
		about("the lower bound", least, blackout, tolerance),
		inRange("the upper bound", most, milliseconds(blackout-2*c.interval), milliseconds(blackout+interval+tolerance)),
	}
	if *l.Measured != most {
		errs = append(errs, about("the value", *l.Measured, blackout, tolerance))
	}
	return errors.Join(errs...)
}

// checkPlace returns an error if a guest was publishing around time t, but not from the host that a record names.
func (c capture) checkPlace(field string, place evidence.Place, t time.Time) error {
	p := period{t, t}.widen(c.lag() + c.budget)
	seen := within(c.reports[place.Guest], p)
	down := len(seen) == 0 || longestGap(c.reports[place.Guest], p).length() > c.budget+c.interval
	if down || slices.ContainsFunc(seen, func(x observer.Sighting) bool { return x.Source == place.Host }) {
		return nil
	}
	return fmt.Errorf("%s: %s is on %q; it published from %s", field, place.Guest, place.Host, seen.Source())
}

// checkMove compares the outcome and the migrator's figures of a move with the capture.
func (c capture) checkMove(r evidence.Record, guest string) error {
	p, moved := periodOf(r).widen(c.lag()), false
	for before, after := range changes(within(c.reports[guest], p)) {
		moved = moved || before.Report.BootID == after.Report.BootID
	}
	if r.Outcome == evidence.OutcomeMoved && !moved {
		return errors.New("the outcome is moved, but the guest did not change its host")
	}
	if len(r.Figures) == 0 {
		return nil
	}
	var figures struct {
		StopMs float64 `json:"stop_ms"`
		TotalS float64 `json:"total_s"`
	}
	if err := json.Unmarshal(r.Figures, &figures); err != nil {
		return err
	}
	return errors.Join(
		c.checkStop(guest, figures.StopMs, p),
		inRange("total_s", figures.TotalS, figures.StopMs/1000, p.length().Seconds()))
}

// checkStop compares a migrator's figure for a stop of the guest during p with the capture.
func (c capture) checkStop(guest string, ms float64, p period) error {
	// The stop includes the requests to QEMU, during which the guest can still send or send again.
	return inRange("stop_ms", ms, 0, milliseconds(max(gapsEnding(c.reports[guest], p).length(), c.budget)))
}
