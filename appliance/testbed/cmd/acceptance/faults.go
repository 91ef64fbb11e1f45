package main

import (
	"fmt"
	"time"

	"bumpless/appliance/testbed/mergingunit"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/refsite"
)

// inject makes the merging unit send a fault current, prints when each protection tripped, and returns the number of
// protections that did. situation describes the state of the site.
func (s *story) inject(situation string) (tripped int) {
	s.injecting.Lock()
	defer s.injecting.Unlock()
	fault := s.site.InjectFault(s.ctx)
	s.mu.Lock()
	s.faults = append(s.faults, period{fault.From, fault.To})
	s.mu.Unlock()
	s.logf("FAULT of %d kA %s: %s", mergingunit.FaultA/1000, situation, fault.Answers)
	return fault.Tripped
}

// fault injects a fault that at least the given number of protections must answer.
func (s *story) fault(situation string, want int) error {
	if got := s.inject(situation); got < want {
		return fmt.Errorf("%d protections tripped for the fault %s; want %d", got, situation, want)
	}
	return nil
}

// injectDuringMoves injects a fault at the worst moment of each move or restart of a protection: when its frames stop.
// It does so until stop is called. The step fails if a fault has no trip.
func (s *story) injectDuringMoves() (stop func()) {
	seen := map[string]observer.Sighting{} // each protection's last frame at the previous check
	for _, guest := range refsite.Protections {
		seen[guest] = s.last(guest)
	}
	var next time.Time // the earliest time of the next fault
	silences := map[time.Time]bool{}
	return s.every(4*time.Millisecond, func() {
		for _, guest := range refsite.Protections {
			before, last := seen[guest], s.last(guest)
			seen[guest] = last
			silent := s.now().Sub(last.At) > 3*s.site.Guest(guest).Settings.GoosePeriod
			switch {
			case s.now().Before(next):
				continue
			case last.Source != before.Source: // the blackout was too short to notice
				s.inject(fmt.Sprintf("as %s arrives on %s", guest, last.Source))
			case silent && !silences[last.At]:
				silences[last.At] = true
				s.inject(fmt.Sprintf("while %s is silent", guest))
			default:
				continue
			}
			// A busy machine also delays frames. The pause lets a trip's repetitions end, which a move waits for.
			next = s.now().Add(2 * time.Second)
		}
	})
}
