// Package slot decides which version of the appliance starts, when a new one is
// blessed, and when it is given up. It is pure: the state lies in the firmware's
// variables (package efivars), which a power cut leaves whole.
//
//	       Install            started from the firmware, healthy
//	good ----------> trial ------------------------------------> good
//	                   |  maxFailures starts that a watchdog, a panic or
//	                   |  the health check ended, or maxCuts without a cause
//	                   +------------------------------------------> refused, by name
//
// The firmware starts a trial once at a time. Whatever ends it, the good version
// starts next; it decides whether the trial has another try. So a trial that hangs,
// or that the firmware refuses, needs nothing of its own to be left.
package slot

import (
	"fmt"
	"slices"
)

// End is what ended the last run of the host.
type End string

// Ends. A power cut leaves no trace, so that it is what remains.
const (
	Power     End = "power"
	Watchdog  End = "watchdog"
	Unhealthy End = "unhealthy" // the health check of a new version
	Requested End = "requested"
)

// Bounds of tries. Only a start that is known to have failed counts against a
// version; power cuts count for the case that a version dies without a trace.
const (
	maxFailures     = 2
	maxCuts         = 6
	maxGoodFailures = 4
	maxRefused      = 8
)

// State of a host's versions.
type State struct {
	// Good was healthy, and starts when nothing else is said. Before was good
	// before it.
	Good     string `json:"good"`
	Previous string `json:"previous,omitempty"`
	// Trial is installed and not healthy yet.
	Trial string `json:"trial,omitempty"`
	// Starting was not healthy yet. Asked: the firmware was asked to start it, and it
	// has not written a word yet.
	Starting      string `json:"starting,omitempty"`
	BootRequested bool   `json:"boot_requested,omitempty"`
	// Failures and Cuts of Trial, or of Good when there is no trial.
	Failures  int `json:"failures,omitempty"`
	PowerCuts int `json:"power_cuts,omitempty"`
	// Refused versions were given up. They are not installed again until told.
	Refused []string `json:"refused,omitempty"`
	// Ending is how the present run ends, if that is known before: Ordered or
	// Unhealthy. Ended is how the last one did. A restart into another version is not
	// written down: Asked says it.
	Ending End `json:"ending,omitempty"`
	Ended  End `json:"ended,omitempty"`
}

// Install makes a version, which lies on the disk whole, the one to try next. A
// version that was given up is refused, unless again is set.
func (s State) Install(version string, again bool) (State, error) {
	if version == s.Good {
		return s, fmt.Errorf("version %s runs already", version)
	}
	if slices.Contains(s.Refused, version) && !again {
		return s, fmt.Errorf("version %s was tried on this host and given up", version)
	}
	s.Refused = slices.DeleteFunc(slices.Clone(s.Refused), func(v string) bool { return v == version })
	s.Trial, s.Starting, s.BootRequested, s.Failures, s.PowerCuts = version, version, true, 0, 0
	return s, nil
}

// Start is called first in each start of the host, by the version that runs. bitten
// tells whether the watchdog reset the host. next is the version to go on with: where
// it is another one than running, the host restarts into it.
func (s State) Start(running string, bitten bool) (after State, next string) {
	s.Ended, s.Ending = s.ended(running, bitten), ""
	if s.Good == "" { // a new disk, or the firmware has lost its variables
		s.Good = running
	}
	s.count(running)
	s.giveUp()
	next = s.Good
	if s.Trial != "" {
		next = s.Trial
	}
	s.Starting, s.BootRequested = next, next != running
	return s, next
}

func (s State) ended(running string, bitten bool) End {
	switch {
	case s.BootRequested && s.Starting == running:
		return Requested
	case s.Ending != "":
		return s.Ending
	case bitten:
		return Watchdog
	}
	return Power
}

// count takes note of a start that did not become healthy. One that was asked for
// and begins now is none; one that was asked for and left no word was refused by the
// firmware, or died early.
func (s *State) count(running string) {
	if s.Starting == "" || s.BootRequested && s.Starting == running {
		return
	}
	switch s.Ended {
	case Watchdog, Unhealthy:
		s.Failures++
	case Power:
		s.PowerCuts++
	}
}

// giveUp leaves a version that has failed too often, if there is another one.
func (s *State) giveUp() {
	switch {
	case s.Trial != "" && (s.Failures >= maxFailures || s.PowerCuts >= maxCuts):
		s.refuse(s.Trial)
		s.Trial = ""
	case s.Trial == "" && s.Previous != "" && s.Failures >= maxGoodFailures:
		s.refuse(s.Good)
		s.Good, s.Previous = s.Previous, ""
	default:
		return
	}
	s.Failures, s.PowerCuts = 0, 0
}

func (s *State) refuse(version string) {
	s.Refused = append(slices.Clone(s.Refused), version)
	s.Refused = s.Refused[max(0, len(s.Refused)-maxRefused):]
}

// Suspect tells, before Start, whether the last start of this version did not come to
// its end. Its root file system is worth a look then.
func (s State) Suspect(running string) bool { return s.Starting == running && !s.BootRequested }

// Damaged gives up a version whose files are not what was installed: no further try
// would help. next is the version to restart into; where there is no other it is the
// same one, which may get further than nothing.
func (s State) Damaged(running string) (after State, next string) {
	other := s.Good
	if running == s.Good {
		other = s.Previous
	}
	if other == "" {
		return s, running
	}
	if running == s.Good {
		s.Good, s.Previous = other, ""
	}
	s.refuse(running)
	s.Trial, s.Starting, s.BootRequested, s.Failures, s.PowerCuts = "", other, true, 0, 0
	return s, other
}

// Healthy blesses the version that runs.
func (s State) Healthy(running string) State {
	if running != s.Good {
		s.Previous, s.Good = s.Good, running
	}
	if running == s.Trial {
		s.Trial = ""
	}
	s.Starting, s.BootRequested, s.Failures, s.PowerCuts = "", false, 0, 0
	return s
}
