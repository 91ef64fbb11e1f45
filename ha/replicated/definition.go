package replicated

import (
	"cmp"
	"fmt"
)

// A guest's definition (disks, ports, firmware) is text that the log keeps and does not read:
// every host starts the guest from the same one. A guest whose Definition is "" is described
// in the site file.
//
// A changed definition counts for copies that are started from then on. Both ends of a move
// need the same virtual hardware, so that a guest which runs keeps the one it was started
// with: Guest.Running.

// MaxDefinition bounds a definition, in bytes.
const MaxDefinition = 16 << 10

// DefineGuest enters a new guest, or another definition of one that is there.
type DefineGuest struct {
	GuestSpec
	Definition string `json:"definition"`
	// WantRunning counts for a new guest only: later the operator's last order stands.
	WantRunning bool `json:"want_running"`
	// PrevIndex is Guest.Defined of the definition that this one replaces, 0 for a new guest: two
	// people may change a guest at the same time.
	PrevIndex uint64 `json:"prev_index"`
	// Former is the definition that a guest of the site file had until now.
	Former string `json:"former,omitempty"`
	// DiskHost is the only host that has the local disks of a new guest.
	DiskHost string `json:"disk_host,omitempty"`
}

// RemoveGuest takes a stopped guest out of the site. Its disks stay.
type RemoveGuest struct {
	Guest string `json:"guest"`
}

// Runs is the definition of the copies that exist.
func (g Guest) Runs() string { return cmp.Or(g.Running, g.Definition) }

func (s *State) defineGuest(c DefineGuest, by Requester) *Refusal {
	if c.Definition == "" || len(c.Definition) > MaxDefinition || len(c.Former) > MaxDefinition {
		return refuse(Malformed, "the definition of guest %s has %d bytes: want 1 to %d", c.Name, max(len(c.Definition), len(c.Former)), MaxDefinition)
	}
	g, known := s.Guests[c.Name]
	switch {
	case known && g.Definition == c.Definition && g.GuestSpec == c.GuestSpec:
		return nil
	case known && c.PrevIndex == 0 && g.Defined != 0:
		return refuse(AlreadyExists, "guest %s is there already: `bumpless guest edit %s` changes it", c.Name, c.Name)
	case known && c.PrevIndex != g.Defined:
		return refuse(Stale, "guest %s was changed meanwhile: look at it again, and repeat your change", c.Name)
	case !known && c.PrevIndex != 0:
		return refuse(Stale, "guest %s was removed meanwhile", c.Name)
	}
	former := g
	switch {
	case g.Running == c.Definition:
		former.startsAnew() // the change that was pending is undone
	case g.Running == "" && len(g.MayRun) > 0 && g.Definition != c.Definition:
		former.Running, former.RunningMiB, former.RunningDevice, former.RunningLocalDisk = cmp.Or(g.Definition, c.Former), g.MemoryMiB, g.HostDevice, g.LocalDisk
	}
	if refusal := s.enterGuest(c.GuestSpec, c.WantRunning); refusal != nil {
		return refusal
	}
	g = s.Guests[c.Name]
	changed := g.Definition != c.Definition
	g.Definition, g.Defined = c.Definition, s.Index
	if !known && c.LocalDisk {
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

func (s *State) removeGuest(c RemoveGuest, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if g.WantRunning {
		return refuse(MayStillRun, "guest %s is ordered to run: `bumpless stop %s` first", c.Guest, c.Guest)
	}
	for _, host := range sortedKeys(g.MayRun) {
		return refuse(MayStillRun, "guest %s may still run on host %s: wait until that host has said that it stopped", c.Guest, host)
	}
	// A later guest of that name must not begin at epoch 1 again: an old copy's epoch would
	// pass for one of its own.
	s.RemovedEpoch = max(s.RemovedEpoch, g.Epoch)
	delete(s.Guests, c.Guest)
	s.Generation++
	s.note(by, Event{Kind: EventGuestRemoved, Guest: c.Guest, Text: fmt.Sprintf("guest %s removed; its disks stay", c.Guest)})
	return nil
}

// HoldsMiB is the memory that the guest takes on its host: that of its copy, or what a start
// would take if that is more.
func (g Guest) HoldsMiB() int { return max(g.MemoryMiB, g.RunningMiB) }

// startsAnew: the next copy is of the newest definition.
func (g *Guest) startsAnew() {
	g.Running, g.RunningMiB, g.RunningDevice, g.RunningLocalDisk = "", 0, false, false
}

// Tied: the copy that exists has a device of its host.
func (g Guest) Tied() bool { return g.RunningDevice || g.HostDevice && g.Running == "" }
