//go:build knownbugs

package drill

import (
	"context"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
)

// neverBoots is a fake site that restarts a killed guest immediately. The new instance never sends a frame.
type neverBoots struct {
	site
	killed *time.Time
}

func (s neverBoots) InjectFault(context.Context, string, api.FaultRequest) error {
	*s.killed = time.Now()
	s.Guests = []api.Guest{{Name: "g", WantRunning: true, Owner: "a", MayRun: []string{"a"}, Epoch: 1}}
	return nil
}

// Measurements returns the old instance's frames within the period, and the blackout since it was killed.
func (s neverBoots) Measurements(
	_ context.Context, last time.Duration, _ []string,
) ([]audit.Host, []audit.Measurement) {
	silent := time.Since(*s.killed)
	ms := float64(silent.Milliseconds())
	return []audit.Host{{Name: "w"}}, []audit.Measurement{
		{
			Host:       "w",
			Guest:      "g",
			BlackoutMs: &ms,
			Instances:  1,
			Frames:     max(0, int((last-silent)/(10*time.Millisecond))),
		},
	}
}

func (s neverBoots) Write(ctx context.Context, d audit.Draft) (audit.Record, error) {
	hosts, measured := s.Measurements(ctx, time.Minute, nil)
	for i := range d.Limits {
		d.Limits[i].Fill(hosts, measured)
	}
	return d.Record, nil
}

func TestAFailoverDrillDoesNotPassByTheFramesOfTheKilledCopy(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	defer cancel()
	s := neverBoots{site{newFakeSite()}, new(time.Time)}
	ends := make(chan api.DrillLine, 1)
	go func() {
		_ = Run(ctx, s, api.Caller{Name: "eva", Role: api.Engineer},
			api.DrillRequest{Kind: "failover", Target: "g", Force: true}, func(l api.DrillLine) {
				if l.Final {
					ends <- l
				}
			})
	}()
	select {
	case last := <-ends:
		if last.Outcome == "passed" {
			t.Errorf("%q, %v after the kill; the guest has sent no frame since", last.Text,
				time.Since(*s.killed).Round(time.Millisecond))
		}
	case <-time.After(6 * time.Second): // the drill correctly keeps waiting for the guest
	}
}
