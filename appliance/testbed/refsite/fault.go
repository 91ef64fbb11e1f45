package refsite

import (
	"context"
	"fmt"
	"strings"
	"time"

	"bumpless/appliance/host/clock"
)

// FaultLength is how long a fault current flows. A protection must trip within that time.
const FaultLength = 500 * time.Millisecond

// Injection is a fault current that has flowed.
type Injection struct {
	From, To time.Time
	// Tripped is the number of protections that tripped.
	Tripped int
	// Answers states for each protection whether it tripped, where, and after how long.
	Answers string
}

// InjectFault makes the merging unit send a fault current, and returns what the listener has seen of the protections.
// It is not safe for concurrent use.
func (s *Site) InjectFault(ctx context.Context) Injection {
	f := Injection{From: s.Clock.Now()}
	s.MergingUnit.SetFault(true)
	clock.Pause(ctx, s.Clock.Real(FaultLength))
	s.MergingUnit.SetFault(false)
	f.To = s.Clock.Now()
	clock.Pause(ctx, s.Clock.Real(FaultLength/2)) // let the protections reset

	var answers []string
	for _, guest := range Protections {
		answer := guest + " did not trip"
		if trip, ok := s.Bus.Between(s.Guest(guest).Settings.TripRef, f.From, f.To).Trip(f.From, f.To); ok {
			answer = fmt.Sprintf("%s on %s tripped after %d ms", guest, trip.Source, trip.At.Sub(f.From).Milliseconds())
			f.Tripped++
		}
		answers = append(answers, answer)
	}
	f.Answers = strings.Join(answers, "; ")
	return f
}
