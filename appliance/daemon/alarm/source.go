package alarm

import (
	"context"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/host/clock"
)

// State is what an observation says of the thing that it is about.
type State string

// Only Failing is a reason to act. Unknown is never healthy, and never a reason to act.
const (
	OK       State = "ok"
	Degraded State = "degraded"
	Failing  State = "failing"
	Unknown  State = "unknown"
)

// Observation of one thing.
type Observation struct {
	About string // "guest main1", "disk sda"; unique within its source
	State State
	// Text is for people: what is wrong, and what would help; "" for nothing. It stays as
	// it is while its cause does: a figure that changes belongs into Value.
	Text  string
	Value float64 // what was measured, in Unit
	Unit  string  // "ms", "°C"; "" for no figure
}

// Source of observations.
type Source interface {
	Name() string
	// Read has everything that the source knows now. It is never called again before it
	// has returned. An error means that the source itself cannot be read.
	Read(ctx context.Context) ([]Observation, error)
}

// Schedule of a source.
type Schedule struct {
	First time.Duration // before the first reading
	Every time.Duration // between the end of one and the next
	Limit time.Duration // for one reading; afterwards the source counts as hung
}

// Observer reads sources.
type Observer struct {
	Warnings *Warnings
	// Changed is told of a source's observations when they differ from its last ones; nil: nobody.
	// Each source calls it on a goroutine of its own.
	Changed func(source string, list []Observation)
}

// Watch reads a source until ctx ends. It does not wait for one that hangs then.
func (o *Observer) Watch(ctx context.Context, s Source, t Schedule) {
	var last []Observation
	tell := func(list []Observation) {
		o.warn(s.Name(), list)
		if o.Changed != nil && !slices.Equal(list, last) {
			o.Changed(s.Name(), list)
		}
		last = list
	}
	for pause := t.First; clock.Pause(ctx, pause); pause = t.Every {
		reading := begin(ctx, s, t.Limit)
		select {
		case list := <-reading:
			tell(list)
			continue
		case <-time.After(t.Limit + limitGrace):
			tell(unreadable(s, fmt.Sprintf("it has not answered within %v", t.Limit)))
		case <-ctx.Done():
			return
		}
		select {
		case list := <-reading: // late, and true all the same
			tell(list)
		case <-ctx.Done():
			return
		}
	}
}

// limitGrace is for a source that ends with its context.
const limitGrace = 100 * time.Millisecond

// begin a reading on a goroutine of its own: one that hangs holds up nothing else.
func begin(ctx context.Context, s Source, limit time.Duration) <-chan []Observation {
	reading := make(chan []Observation, 1)
	go func() {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		list, err := s.Read(ctx)
		if err != nil {
			list = append(list, unreadable(s, err.Error())...)
		}
		reading <- list
	}()
	return reading
}

func unreadable(s Source, why string) []Observation {
	return []Observation{{About: s.Name(), State: Unknown, Text: s.Name() + " cannot be observed: " + why}}
}

func (o *Observer) warn(source string, list []Observation) {
	var texts []string
	for _, seen := range list {
		if seen.State != OK && seen.Text != "" {
			texts = append(texts, seen.Text)
		}
	}
	o.Warnings.Set(source, texts...)
}
