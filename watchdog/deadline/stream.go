package deadline

import (
	"cmp"
	"fmt"
	"time"
)

// Kind is the protocol of a stream.
type Kind string

// The kinds of streams.
const (
	GOOSE     Kind = "goose"
	SV        Kind = "sv"
	Heartbeat Kind = "heartbeat" // sent by a guest to its own host
)

// Expected describes a stream as it is configured, before any frame is received.
type Expected struct {
	Kind Kind
	// Ref is GOOSE's gocbRef, or the svID of Sampled Values.
	Ref string
	// MaxTime is the longest interval between two frames while the data do not change. If it is 0 (unknown),
	// only timeAllowedToLive applies.
	MaxTime time.Duration
	// RatePerS is the number of samples per second of a Sampled Values stream.
	RatePerS int
}

// Frame holds the properties of one received frame that matter for monitoring.
type Frame struct {
	// Lives is the frame's timeAllowedToLive, the time for which subscribers wait for the next frame.
	Lives time.Duration
	// NewState is true if an event has changed the data. A burst of repetitions follows.
	NewState bool
	// Restarted is true if the publisher's state and sequence numbers have started over.
	Restarted bool
	// Missed is the number of frames or samples that were lost before this frame.
	Missed int
	// Flaw is InTest, Simulated or Invalid if the frame's content shows that the publisher is not operating normally,
	// even if the frame is on time. The field Why then gives the reason. Flaw is empty for a good frame.
	Flaw State
	Why  string
}

const (
	// usualLife is the default for an unknown timeAllowedToLive. Most publishers repeat a stable state every 2 s,
	// and this is twice that interval.
	usualLife = 4 * time.Second
	// svSilence is the longest allowed gap in a Sampled Values stream: 400 samples at 4000/s.
	svSilence = 100 * time.Millisecond
	// svWindow is the time in which missing samples are counted.
	svWindow = time.Second
	// svLostPerMille is how many of 1000 samples in a window may be missing.
	svLostPerMille = 1
)

// Stream tracks the timing of one monitored stream. It is not safe for concurrent use.
type Stream struct {
	Expected

	begun    time.Duration
	received bool
	last     Frame
	at       time.Duration // arrival time of the last frame
	starved  time.Duration // how long the receiver could not run since the last frame
	between  time.Duration // interval between the last two frames
	steady   time.Duration // the longest timeAllowedToLive since the publisher began
	event    time.Duration // time of the last state change
	flawed   time.Duration // when the current run of frames marked as test, simulated or invalid began
	lossFrom time.Duration // when the number of missing samples first exceeded the limit
	window   window

	frames, missed, lates, restarts uint64
}

// window counts the samples of the current second and of the previous second.
type window struct {
	begun        time.Duration
	now, earlier samples
}

// samples counts the samples that were due, and the samples among them that are missing.
type samples struct{ due, missing int }

// count records one received sample, and the samples that were missed before it.
func (w *window) count(at time.Duration, missed int) {
	if passed := at - w.begun; passed >= svWindow {
		w.earlier = samples{}
		if passed < 2*svWindow {
			w.earlier = w.now
		}
		w.begun, w.now = at, samples{}
	}
	w.now.due += missed + 1
	w.now.missing += missed
}

func (w *window) missing() int { return w.now.missing + w.earlier.missing }

// Watch returns a Stream whose monitoring starts at time now.
func Watch(e Expected, now time.Duration) Stream {
	return Stream{Expected: e, begun: now, at: now}
}

// Receive records a frame that arrived at the given time.
func (s *Stream) Receive(at time.Duration, f Frame) {
	at = max(at, s.at)
	if s.received {
		s.between = at - s.at
		if s.between-s.starved > s.deadline() {
			s.lates++
		}
	}
	if f.Restarted {
		s.restarts++
		s.steady = 0
	}
	if f.NewState {
		s.event = at
	}
	if s.last.Flaw == "" {
		s.flawed = at
	}
	if !s.lossy() {
		s.lossFrom = at
	}
	s.window.count(at, f.Missed)
	s.missed += uint64(f.Missed)
	s.frames++
	s.steady = max(s.steady, f.Lives)
	s.received, s.last, s.at, s.starved = true, f, at, 0
}

// Starved records that the receiver could not run for the duration d.
func (s *Stream) Starved(d time.Duration) { s.starved += d }

// lives returns how long subscribers wait for the next frame.
func (s *Stream) lives() time.Duration {
	if s.Kind == SV {
		return svSilence
	}
	return cmp.Or(s.last.Lives, usualLife)
}

// deadline returns the longest allowed interval between the last frame and the next.
func (s *Stream) deadline() time.Duration {
	if s.MaxTime == 0 || s.Kind == SV {
		return s.lives()
	}
	return min(s.lives(), s.MaxTime+s.MaxTime/2)
}

// State is the health of a stream.
type State string

// The states of a stream. Only OnTime is healthy.
const (
	OnTime    State = "on-time"
	Late      State = "late"      // beyond its deadline, or samples are missing
	Lost      State = "lost"      // its timeAllowedToLive has expired, or no frame was ever received
	InTest    State = "test"      // the test bit is set in the data's quality
	Simulated State = "simulated" // a test set publishes it
	Invalid   State = "invalid"   // the data's quality is not good, or its configuration is not the expected one
	Unknown   State = "unknown"   // the receiver itself was delayed, or monitoring has just started
)

// Forever is the duration of a state whose beginning is not known.
const Forever = 24 * time.Hour

// Result is a stream's state, with the measurements that it is based on.
type Result struct {
	Expected
	State State
	// Why explains the state in a sentence. It is empty for OnTime.
	Why string
	// Silence is the time since the last frame. Between is the interval between the last two frames.
	Silence, Between time.Duration
	// Deadline is the longest allowed interval between the last frame and the next.
	Deadline time.Duration
	// Overdue is true if the stream is late or lost because its next frame has not arrived.
	Overdue bool
	// For is how long the stream has not been on time. It is Forever if no frame was ever received and the state is
	// Unknown.
	For time.Duration
	// Missing is the time that the missing samples cover, if they are the reason why the stream is late.
	Missing time.Duration
	// Flaw is InTest, Simulated or Invalid if the last frame was marked that way, even if no frame has arrived since.
	Flaw State
	// These counters start when monitoring starts: received frames, missed frames or samples, exceeded deadlines,
	// and restarts of the publisher.
	Frames, Missed, Lates, Restarts uint64
}

// Evaluate returns the stream's state at time now. All earlier frames must have been passed to Receive.
func (s *Stream) Evaluate(now time.Duration) Result {
	r := Result{
		Expected: s.Expected,
		Silence:  max(0, now-s.at),
		Between:  s.between,
		Deadline: s.deadline(),
		Frames:   s.frames,
		Missed:   s.missed,
		Lates:    s.lates,
		Restarts: s.restarts,
		Flaw:     s.last.Flaw,
	}
	r.State, r.Why = s.state(r.Silence)
	switch overdue := r.Silence - s.starved - r.Deadline; {
	case r.State == OnTime:
	case overdue > 0:
		r.Overdue, r.For = true, overdue
	case !s.received:
		r.For = Forever
	case r.State == Unknown:
		r.For = r.Silence - r.Deadline
	case r.State == Late:
		r.For = now - s.lossFrom
		r.Missing = time.Duration(s.window.missing()) * time.Second / time.Duration(max(1, s.RatePerS))
	default:
		r.For = now - s.flawed
	}
	return r
}

func (s *Stream) state(silence time.Duration) (State, string) {
	proved := silence - s.starved
	switch {
	case !s.received && proved <= s.deadline():
		return Unknown, "no frame received yet; monitoring started only " + text(silence) + " ago"
	case !s.received:
		return Lost, "no frame received since monitoring started " + text(silence) + " ago"
	case proved > s.lives():
		return Lost, "silent for " + text(silence) + ", its subscribers wait for " + text(s.lives())
	case proved > s.deadline():
		return Late, "silent for " + text(silence) + ", a frame is due every " + text(s.MaxTime)
	case silence > s.deadline():
		return Unknown, "silent for " + text(silence) + ", but this host was too busy to listen for " +
			text(s.starved) + " of that time"
	case s.last.Flaw != "":
		return s.last.Flaw, s.last.Why
	case s.lossy():
		return Late, fmt.Sprintf("%d samples are missing in the last 2 s", s.window.missing())
	}
	return OnTime, ""
}

// lossy reports whether too many samples are missing in the current counting window. A window shorter than one second
// may lose as many samples as a full second.
func (s *Stream) lossy() bool {
	due := max(s.RatePerS, s.window.now.due+s.window.earlier.due)
	return s.Kind == SV && s.window.missing()*1000 > due*svLostPerMille
}

// text formats a duration for messages.
func text(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}
