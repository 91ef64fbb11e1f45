package alarm

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// scripted is a source whose readings the test gives, one after the other.
type scripted struct {
	readings chan func(context.Context) ([]Observation, error)
}

func (scripted) Name() string { return "disks" }

func (s scripted) Read(ctx context.Context) ([]Observation, error) {
	select {
	case read := <-s.readings:
		return read(ctx)
	case <-ctx.Done():
		return nil, nil
	}
}

func TestWhatASourceSeesIsAWarningUntilItIsWell(t *testing.T) {
	s := scripted{make(chan func(context.Context) ([]Observation, error))}
	changed := make(chan []Observation)
	o := &Observer{Warnings: NewWarnings(slog.New(slog.DiscardHandler)), Changed: func(source string, list []Observation) { changed <- list }}
	go o.Watch(t.Context(), s, Schedule{Every: time.Millisecond, Limit: time.Minute})
	worn := Observation{About: "disk sda", State: Degraded, Text: "disk sda is worn: replace it", Value: 91, Unit: "%"}
	well := Observation{About: "disk sda", State: OK, Text: "disk sda is new"}
	for _, step := range []struct {
		list []Observation
		err  error
		want string
	}{
		{[]Observation{worn}, nil, worn.Text},
		{[]Observation{well}, nil, ""},
		{[]Observation{worn}, errors.New("no permission"), worn.Text + "|disks cannot be observed: no permission"},
		{nil, nil, ""},
	} {
		s.readings <- func(context.Context) ([]Observation, error) { return step.list, step.err }
		<-changed
		if got := strings.Join(o.Warnings.List(), "|"); got != step.want {
			t.Errorf("after %+v, %v: warnings %q; want %q", step.list, step.err, got, step.want)
		}
	}
}

func TestASourceThatHangsIsObservedAndReadOnceOnly(t *testing.T) {
	s := scripted{make(chan func(context.Context) ([]Observation, error))}
	changed := make(chan []Observation)
	o := &Observer{Warnings: NewWarnings(slog.New(slog.DiscardHandler)), Changed: func(source string, list []Observation) { changed <- list }}
	go o.Watch(t.Context(), s, Schedule{Every: time.Millisecond, Limit: 10 * time.Millisecond})
	answer := make(chan []Observation)
	s.readings <- func(context.Context) ([]Observation, error) { return <-answer, nil } // whatever its context says
	if list := <-changed; len(list) != 1 || list[0].State != Unknown || !strings.Contains(list[0].Text, "has not answered within 10ms") {
		t.Errorf("a source that hangs gives %+v; want one observation of unknown state", list)
	}
	select {
	case s.readings <- nil:
		t.Error("a source that hangs is read a second time")
	case <-time.After(30 * time.Millisecond):
	}
	answer <- nil
	if list := <-changed; len(list) != 0 {
		t.Errorf("its late answer gives %+v; want what it said", list)
	}
}
