package sensors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/watchdog/fence"
	"bumpless/watchdog/health"
)

// Limit is the default timeout for reading one source. A failing disk takes seconds to respond.
const Limit = 5 * time.Second

// paced is implemented by slow sources, which have their own polling interval and timeout. A poll does not wait for
// them, and uses their last reading.
type paced interface {
	Pace() (every, limit time.Duration)
}

// Poller reads all sources concurrently. A source that hangs keeps its goroutine, and is not read again until it
// returns. A Poller is not safe for concurrent use.
type Poller struct {
	polled []*polled
	wait   time.Duration
}

// NewPoller returns a Poller for the sources. wait is the maximum duration of a poll; 0 means Limit.
func NewPoller(sources []Source, wait time.Duration) *Poller {
	p := &Poller{wait: cmp.Or(wait, Limit)}
	for _, s := range sources {
		p.add(s)
	}
	return p
}

func (p *Poller) add(s Source) {
	q := &polled{source: s, limit: Limit, answer: make(chan health.Reading, 1)}
	if s, ok := s.(paced); ok {
		q.every, q.limit = s.Pace()
	}
	p.polled = append(p.polled, q)
}

// SetBMC sets the LAN access to this machine's BMC, for readings that are not available in-band. kind names the source.
// board is nil if there is no such access.
func (p *Poller) SetBMC(kind string, board fence.Board) {
	p.polled = slices.DeleteFunc(p.polled, func(q *polled) bool {
		_, remote := q.source.(*remoteBMC)
		return remote
	})
	if board != nil {
		p.add(&remoteBMC{kind: kind, board: board})
	}
}

// Poll returns the latest reading of each source.
func (p *Poller) Poll(ctx context.Context) []health.Reading {
	return p.PollInParts(ctx, func([]health.Reading) {})
}

// partInterval is the longest time for which a slow source delays the readings of the other sources.
const partInterval = 50 * time.Millisecond

// PollInParts is like Poll, but also passes the readings to onPart as they arrive. It passes each reading once.
func (p *Poller) PollInParts(ctx context.Context, onPart func([]health.Reading)) []health.Reading {
	waiting, cancel := context.WithTimeout(ctx, p.wait)
	defer cancel()
	for _, s := range p.polled {
		s.ask(ctx)
	}
	list, done := make([]health.Reading, len(p.polled)), make([]bool, len(p.polled))
	for slices.Contains(done, false) {
		var part []health.Reading
		soon, cancel := context.WithTimeout(waiting, partInterval)
		for i, s := range p.polled {
			if !done[i] && (s.await(soon) || waiting.Err() != nil) {
				list[i], done[i] = s.reading(), true
				part = append(part, list[i])
			}
		}
		cancel()
		if len(part) > 0 {
			onPart(part)
		}
	}
	return list
}

// polled is the polling state of one source.
type polled struct {
	source       Source
	every, limit time.Duration
	asked        time.Time // when the last read started
	open         bool      // a read is in progress
	answer       chan health.Reading
	last         *health.Reading // nil before the first answer
}

func (s *polled) ask(ctx context.Context) {
	if s.open || s.last != nil && time.Since(s.asked) < s.every {
		return
	}
	s.open, s.asked = true, time.Now()
	// Detach from the poll's context, so that a later poll can collect the result of a slow source.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.limit)
	go func() {
		defer cancel()
		s.answer <- read(ctx, s.source)
	}()
}

// await waits for the source's answer until ctx ends. It reports whether the poll need not wait for the source any
// more.
func (s *polled) await(ctx context.Context) bool {
	due := s.open && (s.last == nil || s.every == 0 && time.Since(s.asked) < s.limit)
	if due {
		select {
		case r := <-s.answer:
			s.take(r)
		case <-ctx.Done():
		}
	}
	select {
	case r := <-s.answer:
		s.take(r)
	default:
	}
	return !due || !s.open
}

// reading returns the source's last reading, or a failure if the read in progress has exceeded the source's timeout.
func (s *polled) reading() health.Reading {
	open := time.Since(s.asked)
	silent := fmt.Sprintf("no answer for %.0f s", open.Seconds())
	switch {
	case !s.open || s.last != nil && open < s.limit:
		return *s.last
	case s.every > 0 && open < s.limit: // the first read of a slow source has not timed out yet
		return health.Reading{Source: s.source.Name(), Took: open, Absent: silent + " yet"}
	}
	return health.Reading{Source: s.source.Name(), Took: open, Failed: silent}
}

func (s *polled) take(r health.Reading) { s.last, s.open = &r, false }

// read reads one source and recovers from panics. Third-party modules decode BMC responses, and a panic in them must
// not crash the daemon that manages the guests.
func read(ctx context.Context, s Source) (r health.Reading) {
	began := time.Now()
	defer func() {
		if p := recover(); p != nil {
			r = health.Reading{
				Source: s.Name(),
				Took:   time.Since(began),
				Failed: fmt.Sprintf("panic while reading: %v", p),
			}
		}
	}()
	observed, err := s.Read(ctx)
	r = health.Reading{Source: s.Name(), Observations: observed, Took: time.Since(began)}
	switch {
	case errors.Is(err, ErrAbsent):
		r.Absent = err.Error()
	case err != nil:
		r.Failed = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	return r
}

// checkTimeout limits a one-time check of all sensors. A BMC's first response takes several seconds.
const checkTimeout = 15 * time.Second

// CheckOnce reads all sensors once and returns the machine's health. It applies thresholds without their delays, and
// cannot detect the growth of counters.
func CheckOnce(ctx context.Context, o Options) health.Report {
	o.Watch = false
	return health.NewTracker(health.AtOnce(health.Rules), 0).Evaluate(NewPoller(All(o), checkTimeout).Poll(ctx),
		time.Now())
}
