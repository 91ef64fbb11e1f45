package replicated

import (
	"cmp"
	"fmt"
)

// A guest's definition (disks, ports, firmware) is text that the log keeps and does not read:
// every host starts the guest from the same one.
//
// A changed definition counts for copies that are started from then on. Both ends of a move
// need the same virtual hardware, so that a guest which runs keeps the one it was started
// with: Guest.Running.

// MaxDefinition bounds a definition, in bytes.
const MaxDefinition = 16 << 10

// DefineGuest is the part of a SetConfig that adds a guest or changes one. With the same Definition and another
// GuestSpec it changes the spec, and the guest needs no restart.
type DefineGuest struct {
	GuestSpec
	Definition string `json:"definition"`
	// WantRunning counts for a new guest only: later the operator's last order stands.
	WantRunning bool `json:"want_running"`
	// SameHardwareAs is a definition with the same virtual hardware as Definition, or "". If the guest's
	// instances were made from it, no restart is pending.
	SameHardwareAs string `json:"same_hardware_as,omitempty"`
	// DiskHost is the only host that has the local disks of a guest. It counts only if the state knows none.
	DiskHost string `json:"disk_host,omitempty"`
}

// Runs is the definition of the copies that exist.
func (g Guest) Runs() string { return cmp.Or(g.Running, g.Definition) }

func (s *State) defineGuest(c DefineGuest, by Requester) *Refusal {
	if c.Definition == "" || len(c.Definition) > MaxDefinition {
		return refuse(Malformed, "the definition of guest %s has %d bytes: want 1 to %d", c.Name, len(c.Definition), MaxDefinition)
	}
	g, known := s.Guests[c.Name]
	if known && g.Definition == c.Definition && g.GuestSpec == c.GuestSpec {
		return nil
	}
	former := g
	switch {
	case g.Running == c.Definition || c.SameHardwareAs == g.Runs():
		former.startsAnew() // no change is pending, or the pending one is undone
	case g.Running == "" && len(g.MayRun) > 0 && g.Definition != c.Definition:
		former.Running, former.RunningMiB, former.RunningDevice, former.RunningLocalDisk = g.Definition, g.MemoryMiB, g.HostDevice, g.LocalDisk
	}
	if refusal := s.enterGuest(c.GuestSpec, c.WantRunning); refusal != nil {
		return refusal
	}
	g = s.Guests[c.Name]
	changed := g.Definition != c.Definition
	if changed {
		g.Definition, g.Defined = c.Definition, s.Index
	}
	if c.LocalDisk && g.DiskHost == "" {
		g.DiskHost = c.DiskHost
	}
	g.Running, g.RunningMiB, g.RunningDevice, g.RunningLocalDisk = former.Running, former.RunningMiB, former.RunningDevice, former.RunningLocalDisk
	s.Guests[c.Name] = g
	what := fmt.Sprintf("guest %s defined, budget %d ms", c.Name, c.BudgetMs)
	if changed && g.Running != "" {
		what = fmt.Sprintf("guest %s defined anew: its hardware changes when it is started the next time", c.Name)
	}
	s.note(by, Event{Kind: EventGuestDefined, Guest: c.Name, Text: what})
	return nil
}

func (s *State) removeGuest(name string, by Requester) *Refusal {
	g, ok := s.Guests[name]
	if !ok {
		return UnknownGuest(name)
	}
	if g.WantRunning {
		return refuse(MayStillRun, "guest %s is ordered to run: `bumpless stop %s` first", name, name)
	}
	for _, host := range sortedKeys(g.MayRun) {
		return refuse(MayStillRun, "guest %s may still run on host %s: wait until that host has said that it stopped", name, host)
	}
	// A later guest of that name must not begin at epoch 1 again: an old copy's epoch would
	// pass for one of its own.
	s.RemovedEpoch = max(s.RemovedEpoch, g.Epoch)
	delete(s.Guests, name)
	s.Generation++
	s.note(by, Event{Kind: EventGuestRemoved, Guest: name, Text: fmt.Sprintf("guest %s removed; its disks stay", name)})
	return nil
}

// HoldsMiB is the memory that the guest takes on its host: that of its copy, or what a start
// would take if that is more.
func (g Guest) HoldsMiB() int { return max(g.MemoryMiB, g.RunningMiB) }

// restartsGuest: the next copy is of the newest definition.
func (g *Guest) startsAnew() {
	g.Running, g.RunningMiB, g.RunningDevice, g.RunningLocalDisk = "", 0, false, false
}

// Tied: the copy that exists has a device of its host.
func (g Guest) Tied() bool { return g.RunningDevice || g.HostDevice && g.Running == "" }
