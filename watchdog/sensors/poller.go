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

// Limit of one poll's time, for a source that has none of its own. A disk that fails takes
// seconds.
const Limit = 5 * time.Second

// paced sources are asked more rarely than polls come, and have more time to answer. Polls do
// not wait for them: they get the last answer.
type paced interface {
	Pace() (every, limit time.Duration)
}

// Poller reads all sources side by side. One that does not answer keeps its goroutine until it
// does, and is not asked again meanwhile. It is not safe for concurrent use.
type Poller struct {
	polled []*polled
	wait   time.Duration
}

// NewPoller reads these sources. A poll waits so long for answers at most; 0 stands for Limit.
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

// SetBMC replaces the source that Options.BMC describes, unless it is unchanged.
func (p *Poller) SetBMC(c fence.Config) {
	for i, q := range p.polled {
		if b, ok := q.source.(*remoteBMC); ok {
			if b.config == c {
				return
			}
			p.polled = slices.Delete(p.polled, i, i+1)
			break
		}
	}
	if hasSensors(c) {
		p.add(&remoteBMC{config: c})
	}
}

// hasSensors reports whether the fence device is a BMC.
func hasSensors(c fence.Config) bool { return c.Kind == fence.KindIPMI || c.Kind == fence.KindRedfish }

// Poll returns what each source says, or said last.
func (p *Poller) Poll(ctx context.Context) []health.Reading {
	waiting, cancel := context.WithTimeout(ctx, p.wait)
	defer cancel()
	for _, s := range p.polled {
		s.ask(ctx)
	}
	list := []health.Reading{}
	for _, s := range p.polled {
		list = append(list, s.reading(waiting))
	}
	return list
}

// polled is a source with its open question.
type polled struct {
	source       Source
	every, limit time.Duration
	asked        time.Time // the last question
	open         bool      // it is not answered
	answer       chan health.Reading
	last         *health.Reading // nil before the first answer
}

func (s *polled) ask(ctx context.Context) {
	if s.open || s.last != nil && time.Since(s.asked) < s.every {
		return
	}
	s.open, s.asked = true, time.Now()
	// Not the poll's context: a slow source answers to a later poll.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.limit)
	go func() {
		defer cancel()
		s.answer <- read(ctx, s.source)
	}()
}

// reading is the answer, if it comes while the poll waits. A question that is open for less
// than the source's limit leaves the last answer as it is.
func (s *polled) reading(waiting context.Context) health.Reading {
	if s.open && (s.last == nil || s.every == 0 && time.Since(s.asked) < s.limit) {
		select {
		case r := <-s.answer:
			s.take(r)
		case <-waiting.Done():
		}
	}
	select {
	case r := <-s.answer:
		s.take(r)
	default:
	}
	open := time.Since(s.asked)
	silent := fmt.Sprintf("no answer for %.0f s", open.Seconds())
	switch {
	case !s.open || s.last != nil && open < s.limit:
		return *s.last
	case s.every > 0 && open < s.limit: // its first answer may take so long
		return health.Reading{Source: s.source.Name(), Took: open, Absent: silent + " yet"}
	}
	return health.Reading{Source: s.source.Name(), Took: open, Failed: silent}
}

func (s *polled) take(r health.Reading) { s.last, s.open = &r, false }

// read a source. What a BMC answers is decoded by modules of others: a panic there must not end
// the daemon, which holds guests.
func read(ctx context.Context, s Source) (r health.Reading) {
	began := time.Now()
	defer func() {
		if p := recover(); p != nil {
			r = health.Reading{Source: s.Name(), Took: time.Since(began), Failed: fmt.Sprintf("its answer cannot be read: %v", p)}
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

// lookWait of a single look: a BMC's first answer takes some seconds.
const lookWait = 15 * time.Second

// Look once at a machine. Nobody waits whether a value stays as it is, and what a counter has
// grown is not known.
func Look(ctx context.Context, o Options) health.Report {
	o.Watch = false
	return health.NewTracker(health.AtOnce(health.Rules), 0).Judge(NewPoller(All(o), lookWait).Poll(ctx), time.Now())
}
