package sensors

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/watchdog/health"
)

type fakeSource struct {
	name string
	read func(context.Context) ([]health.Observation, error)
}

func (f fakeSource) Name() string                                           { return f.name }
func (f fakeSource) Read(ctx context.Context) ([]health.Observation, error) { return f.read(ctx) }

type slowSource struct{ fakeSource }

func (slowSource) Pace() (every, limit time.Duration) { return time.Hour, time.Hour }

func one(context.Context) ([]health.Observation, error) {
	return []health.Observation{{Rule: "fan", Component: "fan1"}}, nil
}

// A disk that hangs ignores every deadline.
func TestHungSourceDoesNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free, asked := make(chan struct{}), 0
		hang := func(context.Context) ([]health.Observation, error) {
			asked++
			<-free
			return one(t.Context())
		}
		p := NewPoller([]Source{fakeSource{"disk", hang}, fakeSource{"fans", one}}, 50*time.Millisecond)
		for range 3 {
			began := time.Now()
			list := p.Poll(t.Context())
			if took := time.Since(began); took > time.Second {
				t.Errorf("Poll() took %v; want 50 ms", took)
			}
			if !strings.HasPrefix(list[0].Failed, "no answer for") || len(list[1].Observations) != 1 {
				t.Errorf("Poll() = %+v; want no answer of the disk, and the fans", list)
			}
		}
		close(free)
		if list := p.Poll(t.Context()); len(list[0].Observations) != 1 || asked != 1 {
			t.Errorf("Poll() = %+v after %d reads; want the late result of the first read", list[0], asked)
		}
	})
}

func TestSlowSourceInterval(t *testing.T) {
	asked := 0
	p := NewPoller([]Source{slowSource{fakeSource{"bmc",
		func(ctx context.Context) ([]health.Observation, error) { asked++; return one(ctx) }}}}, 0)
	for range 3 {
		if list := p.Poll(t.Context()); len(list[0].Observations) != 1 {
			t.Errorf("Poll() = %+v; want the last answer", list[0])
		}
	}
	if asked != 1 {
		t.Errorf("asked %d times; want 1", asked)
	}
}

func TestAbsentIsNotFailed(t *testing.T) {
	p := NewPoller([]Source{
		fakeSource{"ptp", func(context.Context) ([]health.Observation, error) { return nil, absent("no ptp4l runs") }},
		fakeSource{"nvme", func(context.Context) ([]health.Observation, error) { return nil, errors.New("a\nb") }},
		fakeSource{"bmc", func(context.Context) ([]health.Observation, error) { panic("index out of range") }},
	}, 0)
	list := p.Poll(t.Context())
	if list[0].Absent != "not present here: no ptp4l runs" || list[0].Failed != "" ||
		list[1].Failed != "a; b" || list[2].Failed != "panic while reading: index out of range" {
		t.Errorf("Poll() = %+v", list)
	}
}

// Reading all sensors of the machine that runs the test must be quick and must not hang.
func TestSpeedReadAllSensors(t *testing.T) {
	began := time.Now()
	for _, r := range NewPoller(All(Options{StateDir: t.TempDir()}), 0).Poll(t.Context()) {
		t.Logf("%s: %d readings in %v%s",
			r.Source, len(r.Observations), r.Took.Round(time.Microsecond), " "+r.Absent+r.Failed)
	}
	if took := time.Since(began); took > 2*Limit {
		t.Errorf("all sources took %v", took)
	}
}
