//go:build linux

package stationbus

import (
	"maps"
	"slices"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

// presenceKept is the number of seconds for which statistics about a guest's frames are kept. It is longer than any
// move or drill.
const presenceKept = 3600

// sameTime is the threshold for detecting two instances of a guest that send concurrently. They do if a frame of one
// instance falls between two frames of the other that are less than sameTime apart. A move does not look like that,
// because the source instance never sends again.
const sameTime = time.Second

// guestHistory is the history of one guest's frames. All times are on the clock of clock.Now. See evidence.Measurement
// for the frames that count.
type guestHistory struct {
	name      string
	streams   map[string]bool // the gocbRef or svID of each stream that the guest's definition names
	publishes bool            // the guest publishes GOOSE or Sampled Values, so its other frames are ignored
	// Every frame between first and last is in the history. Both are 0 before the first frame.
	first, last time.Duration
	sides       map[bool]time.Duration // time of the newest outgoing (true) and incoming (false) frame
	seconds     [presenceKept]secondStats
	numbers     lossTracker

	arrival arrival
	vlan    ether.VLAN // the tag of the guest's newest GOOSE or Sampled Values frame
}

// secondStats summarizes a guest's frames in second n. It is stored at seconds[n%presenceKept].
type secondStats struct {
	n      int64
	frames int
	gaps   int           // the number of gaps that ended in this second
	sum    time.Duration // their total length
	gap    time.Duration // the longest of them
	end    time.Duration // when the longest gap ended
	own    bool          // the instance on this host sent a frame
	twice  bool          // two instances sent concurrently

	lostStates, lostSamples int // lost GOOSE frames and samples, according to their sequence numbers
}

// forget discards the time of the last frame, so that the time until the next frame is not counted as a gap.
func (g *guestHistory) forget() { g.first, g.last, g.numbers = 0, 0, lossTracker{} }

// setStreams takes the streams from the guest's definition. They determine which of its frames are recorded.
func (g *guestHistory) setStreams(streams []config.Stream) {
	names := map[string]bool{}
	for _, s := range streams {
		if name := s.GOOSE + s.SV; name != "" && !s.OfPartner {
			names[name] = true
		}
	}
	if !maps.Equal(names, g.streams) {
		g.clear()
	}
	g.streams, g.publishes = names, g.publishes || len(names) > 0
}

// clear drops the history. It is called when the set of frames that are recorded has changed.
func (g *guestHistory) clear() {
	g.forget()
	g.seconds = [presenceKept]secondStats{}
}

// add records frame f, which was seen at the given time, unless it is of a kind that is ignored for this guest.
func (g *guestHistory) add(at time.Duration, f ether.Frame) {
	published := f.EtherType == goose.EtherType || f.EtherType == sv.EtherType
	if g.publishes && !published || len(g.streams) > 0 && !g.isNamed(f) {
		return
	}
	if published && !g.publishes {
		g.publishes = true
		g.clear()
	}
	s := g.receive(max(at, g.last), f.Leaving)
	states, samples := g.numbers.lost(f)
	s.lostStates, s.lostSamples = s.lostStates+states, s.lostSamples+samples
}

// isNamed reports whether f is a valid frame of one of g.streams.
func (g *guestHistory) isNamed(f ether.Frame) bool {
	if f.EtherType == goose.EtherType {
		frame, err := goose.Unmarshal(f.Payload)
		return err == nil && g.streams[frame.PDU.GocbRef]
	}
	if f.EtherType != sv.EtherType {
		return false
	}
	frame, err := sv.Unmarshal(f.Payload)
	return err == nil && slices.ContainsFunc(frame.ASDUs, func(a sv.ASDU) bool { return g.streams[a.SvID] })
}

// receive records a frame, and returns the summary of its second.
func (g *guestHistory) receive(at time.Duration, leaving bool) *secondStats {
	n := int64(at / time.Second)
	s := &g.seconds[n%presenceKept]
	if s.n != n {
		*s = secondStats{n: n}
	}
	s.frames++
	s.own = s.own || leaving
	if gap := at - g.last; g.last == 0 {
		g.first = at
	} else if s.gaps, s.sum = s.gaps+1, s.sum+gap; gap >= s.gap {
		s.gap, s.end = gap, at
	}
	if g.sides == nil {
		g.sides = map[bool]time.Duration{}
	}
	own, other := g.sides[leaving], g.sides[!leaving]
	if own > 0 && other > own && at-own < sameTime {
		s.twice = true
	}
	g.last, g.sides[leaving] = at, at
	return s
}

const (
	// minFrames is the minimum number of frames for estimating a guest's usual interval between frames.
	minFrames = 8
	// slowGap selects how a guest's sending interval is estimated. If the longest gap between frames in a second
	// exceeds slowGap, that gap is used instead of the mean gap. Such a guest may send the frames of several slow
	// streams at once, which makes the mean too low.
	slowGap = 100 * time.Millisecond
	// regularSeconds applies to a guest without GOOSE and Sampled Values. Its blackout is measured only if it sent a
	// frame in each of this many seconds before the measured period, because occasional traffic does not reveal a
	// blackout.
	regularSeconds = 3
	// A guest counts as silent once it has sent nothing for twice its usual interval between frames plus silentAfter.
	silentAfter = time.Second
)

// interval returns the usual time between two of the guest's frames, or 0 if too few frames are known. The result is
// the median of one value for each recorded second: the mean gap between frames in that second, or the longest gap if
// it exceeds slowGap.
func (g *guestHistory) interval() time.Duration {
	var usual []time.Duration
	frames := 0
	for i := range g.seconds {
		switch s := &g.seconds[i]; {
		case s.gap >= slowGap:
			usual = append(usual, s.gap)
		case s.gaps > 0:
			usual = append(usual, s.sum/time.Duration(s.gaps))
		}
		frames += g.seconds[i].frames
	}
	if frames < minFrames || len(usual) == 0 {
		return 0
	}
	slices.Sort(usual)
	return usual[(len(usual)-1)/2]
}

// measure returns the measurement of the period from the start of the second that contains from, to the end of the
// second that contains to. All frames before now have been added. offset is clock.Now minus the wall clock.
func (g *guestHistory) measure(from, to, now, offset time.Duration) evidence.Measurement {
	unixUs := func(at time.Duration) int64 { return (at - offset).Microseconds() }
	firstSecond := int64(from / time.Second)
	m := evidence.Measurement{
		FromUs: unixUs(time.Duration(firstSecond) * time.Second),
		ToUs:   unixUs(min(now, to.Truncate(time.Second)+time.Second)),
	}
	var gap, end time.Duration
	regular := 0
	for i := range g.seconds {
		s := &g.seconds[i]
		if s.frames > 0 && s.n < firstSecond && s.n >= firstSecond-regularSeconds {
			regular++
		}
		if s.frames == 0 || s.n < firstSecond {
			continue
		}
		after := s.n > int64(to/time.Second)
		if s.gap > gap && (!after || s.end-s.gap < to) {
			gap, end = s.gap, s.end
		}
		if after {
			continue
		}
		m.Frames += s.frames
		m.LostGOOSE, m.LostSV = m.LostGOOSE+s.lostStates, m.LostSV+s.lostSamples
		switch {
		case s.twice:
			m.Instances = 2
		case s.own:
			m.Instances = max(m.Instances, 1)
		}
	}
	usual := g.interval()
	switch {
	case now-from >= (presenceKept-1)*time.Second:
		return withoutBlackout(m, "the period is longer than its history of one hour")
	case g.first == 0 || g.first > from:
		return withoutBlackout(m, "it had received no frame of the guest when the period began")
	case usual == 0 || !g.publishes && regular < regularSeconds:
		return withoutBlackout(m, "the guest does not send regularly")
	}
	m.IntervalMs = milliseconds(usual)
	if g.last < to && now-g.last > 2*usual+silentAfter {
		m.GapMs, m.GapFromUs, m.Ongoing = milliseconds(now-g.last), unixUs(g.last), true
		return m
	}
	if gap > 0 {
		m.GapMs, m.GapFromUs, m.GapToUs = milliseconds(gap), unixUs(end-gap), unixUs(end)
	}
	m.MinBlackoutMs = new(milliseconds(max(0, gap-usual)))
	return m
}

// withoutBlackout returns measurement m without its figures about gaps, and with the reason why they are missing.
func withoutBlackout(m evidence.Measurement, problem string) evidence.Measurement {
	m.Problem, m.MinBlackoutMs, m.Ongoing = problem, nil, false
	m.GapMs, m.GapFromUs, m.GapToUs, m.IntervalMs = 0, 0, 0, 0
	return m
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
