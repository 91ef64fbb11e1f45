// Package slot decides which installed version of the appliance boots, when a new version becomes good, and when it is
// rejected. The package does no I/O. Package efivars stores the state in EFI variables, which survive a power cut.
//
//	       Install            boots and passes the health check
//	good ----------> trial ------------------------------------> good
//	                   |  maxFailures boots ended by the watchdog, a panic or
//	                   |  the health check, or maxCuts boots ended without a known cause
//	                   +------------------------------------------> rejected (State.Refused)
//
// A version on trial is always booted through a one-shot entry. However that boot ends, the good version boots next and
// decides whether the trial gets another attempt. So the host also recovers from a trial version that hangs or that
// the firmware refuses to boot.
package slot

import (
	"fmt"
	"slices"
)

// End is the cause of a host's shutdown or reset.
type End string

// The causes of a shutdown or reset. A power cut leaves no trace, so Power is assumed if no other cause is known.
const (
	Power     End = "power"
	Watchdog  End = "watchdog"
	Unhealthy End = "unhealthy" // a new version failed its health check
	Requested End = "requested"
)

// Limits on boot attempts. Only boots that are known to have failed count as failures. Power cuts have a separate,
// higher limit, in case a version crashes without leaving a trace.
const (
	maxFailures     = 2
	maxCuts         = 6
	maxGoodFailures = 4
	maxRefused      = 8
)

// State records the installed versions of a host and their boot attempts.
type State struct {
	// Good is the version that last passed its health check. It boots by default. Previous was the good version before
	// it.
	Good     string `json:"good"`
	Previous string `json:"previous,omitempty"`
	// Trial is a version that is installed but has not yet passed its health check.
	Trial string `json:"trial,omitempty"`
	// Starting is the version that is booting and is not yet healthy. BootRequested is true if the firmware has been
	// asked to boot that version, and the version has not yet called Start.
	Starting      string `json:"starting,omitempty"`
	BootRequested bool   `json:"boot_requested,omitempty"`
	// Failures and PowerCuts count the incomplete boots of Trial, or of Good if there is no trial.
	Failures  int `json:"failures,omitempty"`
	PowerCuts int `json:"power_cuts,omitempty"`
	// Refused lists the rejected versions. Installing one of them again requires an explicit retry.
	Refused []string `json:"refused,omitempty"`
	// Ending is the cause of the coming shutdown if it is known in advance: Requested or Unhealthy. Ended is the cause
	// of the previous shutdown. A reboot into another version sets BootRequested instead of Ending.
	Ending End `json:"ending,omitempty"`
	Ended  End `json:"ended,omitempty"`
}

// Install returns the state in which version, which must be completely on disk, is the next to be tried. It returns an
// error for a rejected version, unless retry is true.
func (s State) Install(version string, retry bool) (State, error) {
	if version == s.Good {
		return s, fmt.Errorf("version %s is already running", version)
	}
	if slices.Contains(s.Refused, version) && !retry {
		return s, fmt.Errorf("version %s failed on this host before and was rejected", version)
	}
	s.Refused = slices.DeleteFunc(slices.Clone(s.Refused), func(v string) bool { return v == version })
	s.Trial, s.Starting, s.BootRequested, s.Failures, s.PowerCuts = version, version, true, 0, 0
	return s, nil
}

// Start updates the state at the beginning of each boot. running is the version that has booted, and watchdogFired is
// true if the watchdog caused the reset. If next differs from running, the caller must reboot into next.
func (s State) Start(running string, watchdogFired bool) (after State, next string) {
	s.Ended, s.Ending = s.ended(running, watchdogFired), ""
	if s.Good == "" { // a new disk, or the firmware has lost its variables
		s.Good = running
	}
	s.count(running)
	s.rejectIfFailing()
	next = s.Good
	if s.Trial != "" {
		next = s.Trial
	}
	s.Starting, s.BootRequested = next, next != running
	return s, next
}

func (s State) ended(running string, watchdogFired bool) End {
	switch {
	case s.BootRequested && s.Starting == running:
		return Requested
	case s.Ending != "":
		return s.Ending
	case watchdogFired:
		return Watchdog
	}
	return Power
}

// count records the previous boot if it did not become healthy. A requested boot that is starting now is not counted. A
// requested boot that never called Start is counted: the firmware refused it, or it crashed early.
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

// rejectIfFailing rejects a version that has failed too often, provided that there is another version to boot.
func (s *State) rejectIfFailing() {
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

// Suspect reports whether the previous boot of this version did not complete, in which case its root file system should
// be verified. Call it before Start.
func (s State) Suspect(running string) bool { return s.Starting == running && !s.BootRequested }

// Damaged rejects a version whose files are corrupt, without further attempts. next is the version to reboot into. If
// there is no other version, next is running, because a damaged system may still partly work.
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

// Healthy returns the state in which the running version is the good version.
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
