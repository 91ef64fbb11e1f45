package plan

import (
	"cmp"
	"time"
)

// Situation is a condition that the leader reacts to with a proposal. The package comment lists the situations.
type Situation string

const (
	Place       Situation = "place"
	Drain       Situation = "drain"
	Evacuate    Situation = "evacuate"
	Separate    Situation = "separate"
	Restore     Situation = "restore"
	Relieve     Situation = "relieve"
	Spread      Situation = "spread"
	Consolidate Situation = "consolidate"
	Wake        Situation = "wake"
)

// Mode selects how the leader reacts to a situation.
type Mode string

const (
	Off    Mode = "off"
	Advise Mode = "advise" // `bumpless balance --dry-run` shows the proposal, and an operator decides
	Act    Mode = "act"
)

// Automation configures what the leader may do without an operator. Zero values select the defaults.
type Automation struct {
	Modes map[Situation]Mode
	// RestoreAfter is how long a host must have been healthy before guests return to it.
	RestoreAfter time.Duration
	// LoadLasts is how long a load must persist before a guest is moved because of it.
	LoadLasts time.Duration
}

// DefaultRestoreAfter is the default of Automation.RestoreAfter. It is long enough for firmware to boot a host twice.
const DefaultRestoreAfter = 10 * time.Minute

// Mode returns whether the leader acts, advises or does nothing in situation s. It always acts to place a guest that
// has no host, and to carry out an operator's drain.
func (a Automation) Mode(s Situation) Mode {
	if m, set := a.Modes[s]; set {
		return m
	}
	switch s {
	case Place, Drain, Evacuate, Separate, Restore, Wake:
		return Act
	}
	return Advise
}

// LoadOver returns LoadLasts, or DefaultLoadLasts if LoadLasts is zero.
func (a Automation) LoadOver() time.Duration { return cmp.Or(a.LoadLasts, DefaultLoadLasts) }

func (a Automation) restoreAfter() time.Duration {
	if a.RestoreAfter == 0 {
		return DefaultRestoreAfter
	}
	return a.RestoreAfter
}
