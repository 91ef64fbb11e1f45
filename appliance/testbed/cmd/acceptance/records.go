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

	"bumpless/appliance/audit"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/refsite"
)

// checkRecords exports the signed records, verifies them offline, and compares them with the listener's capture.
func (s *story) checkRecords() error {
	var exported []byte
	var records []audit.Record
	err := s.await("the last records to be signed", time.Second, func() (err error) {
		if exported, err = s.quietly("records", "export"); err != nil {
			return err
		}
		if records, err = parseRecords(exported); err != nil {
			return err
		}
		return s.capture().allRecorded(records)
	})
	base := filepath.Join(s.options.Out, s.options.name()+"-records")
	if err := errors.Join(err, os.WriteFile(base+".jsonl", exported, 0o644)); err != nil {
		return err
	}
	if len(records) == 0 {
		s.say("the selected steps leave no records")
		return nil
	}
	s.say("$ bumpless records export > records.jsonl")
	if err := os.WriteFile(s.site.Laptop("records.jsonl"), exported, 0o644); err != nil {
		return err
	}
	if err := s.do("drill", "verify", "--html", "records.html", "records.jsonl"); err != nil {
		return err
	}
	page, err := os.ReadFile(s.site.Laptop("records.html"))
	errs := []error{err, os.WriteFile(base+".html", page, 0o644)}
	c := s.capture()
	for _, r := range records {
		if err := c.judgeRecord(r); err != nil {
			errs = append(errs, fmt.Errorf("record %s (%s): %w", r.ID, r.Text, err))
		} else {
			s.records++
		}
	}
	s.say("%d of %d records agree with the listener in every figure", s.records, len(records))
	return errors.Join(errs...)
}

// parseRecords decodes the output of `bumpless records export`.
func parseRecords(exported []byte) (list []audit.Record, err error) {
	for line := range bytes.Lines(exported) {
		var e audit.Envelope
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

func periodOf(r audit.Record) period {
	return period{time.UnixMilli(r.BeganMs), time.UnixMilli(r.EndedMs)}
}

// allRecorded returns an error unless each move and each failover that the listener saw has a record.
func (c capture) allRecorded(records []audit.Record) error {
	for _, guest := range refsite.Guests {
		for before, after := range changes(c.reports[guest]) {
			describes := func(r audit.Record) bool {
				about := slices.ContainsFunc(r.Limits, func(l audit.Limit) bool { return l.Guest == guest })
				return about && r.Kind != audit.Drain && periodOf(r).widen(c.interval).contains(after.At)
			}
			if before.Source != after.Source && !slices.ContainsFunc(records, describes) {
				return fmt.Errorf("no record shows that %s came to %s at %s", guest, after.Source, c.at(after.At))
			}
		}
	}
	return nil
}

const (
	// lookAround is how far beyond a record's period a host may measure: it includes some normal traffic before the
	// event, and it measures after the record's end.
	lookAround = 5 * time.Second
	// portDelay is the largest difference between the times at which two ports see one frame.
	portDelay = 10 * time.Millisecond
)

// judgeRecord returns an error for each figure of r that contradicts the capture.
func (c capture) judgeRecord(r audit.Record) error {
	p := periodOf(r)
	var errs []error
	for _, m := range r.Measured {
		if err := c.judgeMeasurement(m, p); err != nil {
			errs = append(errs, fmt.Errorf("%s's measurement of %s: %w", m.Host, m.Guest, err))
		}
	}
	for _, l := range r.Limits {
		errs = append(errs, c.judgeLimit(l, r))
	}
	for _, place := range r.Before {
		errs = append(errs, c.judgePlace("before", place, period{p.from.Add(-lookAround), p.from.Add(lookAround)}))
	}
	for _, place := range r.After {
		errs = append(errs, c.judgePlace("after", place, period{p.to, p.to}.widen(lookAround)))
	}
	if (r.Kind == audit.Move || r.Kind == audit.Evacuation) && len(r.Limits) > 0 {
		errs = append(errs, c.judgeMove(r, r.Limits[0].Guest))
	}
	return errors.Join(errs...)
}

// frames returns all frames of a guest.
func (c capture) frames(guest string) observer.Sightings {
	return merge(c.reports[guest], c.trips[guest])
}

// gapRange returns the least and the most that a host can have measured as the guest's longest gap for an event
// during p, in milliseconds.
func (c capture) gapRange(guest string, p period) (least, most float64) {
	frames, wide := c.frames(guest), p.widen(lookAround)
	// A gap that ends in the measured period counts with its full length.
	if i := firstFrom(frames, wide.from); i > 0 {
		wide.from = frames[i-1].At
	}
	if wide.to.After(c.ended) {
		wide.to = c.ended
	}
	return milliseconds(longestGap(frames, p).length() - portDelay),
		milliseconds(longestGap(frames, wide).length() + portDelay)
}

// inRange returns an error unless a record's figure is within the range that the listener measured.
func inRange(figure string, value, least, most float64) error {
	if value < least || value > most {
		return fmt.Errorf("%s is %.1f; the listener measured %.1f to %.1f", figure, value, max(0, least), most)
	}
	return nil
}

func (c capture) judgeBlackout(guest string, ms float64, p period) error {
	least, most := c.gapRange(guest, p)
	// A host subtracts the mean interval, which earlier pauses make somewhat longer than the nominal one.
	return inRange("blackout_ms", ms, least-2*milliseconds(c.interval), most-milliseconds(c.interval)/2)
}

func (c capture) judgeMeasurement(m audit.Measurement, p period) error {
	wide := p.widen(lookAround)
	least, most := c.gapRange(m.Guest, p)
	errs := []error{
		inRange("frames", float64(m.Frames), 0, float64(len(within(c.frames(m.Guest), wide)))),
		inRange("instances", float64(m.Instances), 0, float64(within(c.reports[m.Guest], wide).MaxInstances())),
		inRange("lost_goose", float64(m.LostGOOSE), 0, float64(c.lostFrames(m.Guest, wide))),
		inRange("lost_sv", float64(m.LostSV), 0, 0), // the guests publish no Sampled Values
		inRange("last_frame_ms", m.LastFrameMs, 0, most+milliseconds(c.interval)),
	}
	if m.BlackoutMs != nil { // otherwise the host states that it could not measure
		errs = append(errs,
			inRange("gap_ms", m.GapMs, least, most),
			inRange("interval_ms", m.IntervalMs, milliseconds(c.interval)/2, 2*milliseconds(c.interval)),
			c.judgeBlackout(m.Guest, *m.BlackoutMs, p))
	}
	return errors.Join(errs...)
}

// lostFrames returns the number of the guest's reports that did not reach the bus during p. Each report has the next
// state number.
func (c capture) lostFrames(guest string, p period) (lost int) {
	seen := within(c.reports[guest], p)
	for i := 1; i < len(seen); i++ {
		if a, b := seen[i-1], seen[i]; a.Report.BootID == b.Report.BootID && b.StNum > a.StNum {
			lost += int(b.StNum - a.StNum - 1)
		}
	}
	return lost
}

// judgeLimit compares a limit's measured value with the capture. A limit on the station bus must have been measured.
func (c capture) judgeLimit(l audit.Limit, r audit.Record) error {
	p := periodOf(r)
	var err error
	switch {
	case l.Metric != audit.Blackout && l.Metric != audit.Instances:
		return nil
	case l.Measured == nil:
		err = fmt.Errorf("%s was not measured", l.Metric)
	case l.Metric == audit.Blackout:
		err = c.judgeBlackout(l.Guest, *l.Measured, p)
	default:
		n := float64(within(c.reports[l.Guest], p.widen(lookAround)).MaxInstances())
		err = inRange("instances", *l.Measured, n, n)
	}
	if err == nil && r.Kind == audit.Drill && r.Outcome == "passed" && *l.Measured > l.Max {
		err = fmt.Errorf("the drill passed although %s is above %v", l.Metric, l.Max)
	}
	if err != nil {
		return fmt.Errorf("the limit of %s: %w", l.Guest, err)
	}
	return nil
}

// judgePlace returns an error if a guest published during p, but not from the host that a record names.
func (c capture) judgePlace(field string, place audit.Place, p period) error {
	seen := within(c.reports[place.Guest], p)
	there := func(x observer.Sighting) bool { return x.Source == place.Host }
	if down := longestGap(c.reports[place.Guest], p).length() > c.budget+c.interval; down || len(seen) == 0 ||
		slices.ContainsFunc(seen, there) {
		return nil
	}
	return fmt.Errorf("%s: %s is on %q; it published from %s", field, place.Guest, place.Host, seen.Source())
}

// judgeMove compares the outcome and the gateway's figures of a move with the capture.
func (c capture) judgeMove(r audit.Record, guest string) error {
	p, moved := periodOf(r), false
	for before, after := range changes(within(c.reports[guest], p.widen(c.budget))) {
		moved = moved || before.Report.BootID == after.Report.BootID
	}
	if r.Outcome == "moved" && !moved {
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
	// The gateway's stop also includes its requests to QEMU, during which the guest can still or already send.
	_, most := c.gapRange(guest, p)
	return errors.Join(
		inRange("stop_ms", figures.StopMs, 0, max(most, milliseconds(c.budget))),
		inRange("total_s", figures.TotalS, figures.StopMs/1000, p.widen(lookAround).length().Seconds()))
}
