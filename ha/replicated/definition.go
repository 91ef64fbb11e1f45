package replicated

import (
	"cmp"
	"fmt"
)

// A guest's definition (disks, ports, firmware) is text that the cluster state stores but does not parse. Every host
// starts the guest from the same definition.
//
// A changed definition applies only to instances that start afterwards. Both ends of a move need the same virtual
// hardware, so a running guest keeps the definition that it started with in Guest.Running.

// MaxDefinition is the maximum size of a guest's definition, in bytes.
const MaxDefinition = 16 << 10

// DefineGuest is the part of a SetConfig that adds a guest or changes one. With the same Definition and another
// GuestSpec it changes the spec, and the guest needs no restart.
type DefineGuest struct {
	GuestSpec
	Definition string `json:"definition"`
	// WantRunning applies only to a new guest. An existing guest keeps the state that the operator last requested.
	WantRunning bool `json:"want_running"`
	// SameHardwareAs is the text of an earlier definition with the same virtual hardware as Definition, or "". If the
	// guest was started with that definition, it needs no restart for the new one.
	SameHardwareAs string `json:"same_hardware_as,omitempty"`
	// DiskHost is the only host that has the guest's local disks. It is ignored if Guest.DiskHost is already set.
	DiskHost string `json:"disk_host,omitempty"`
	// Disks lists the paths of the local disks in Definition, at most MaxDisks.
	Disks []string `json:"disks,omitempty"`
	// NewImages is true if a new guest does not continue the images of a removed guest. See RemovedDisks.
	// The images on DiskHost are then accepted whatever their marks.
	NewImages bool `json:"new_images,omitempty"`
	// Firmware is the first firmware state of a guest that was imported or cloned. It applies only to a new guest.
	Firmware SealedFirmware `json:"firmware,omitzero"`
}

// Runs returns the definition that the guest's existing instances were started with.
func (g Guest) Runs() string { return cmp.Or(g.Running, g.Definition) }

func (s *State) defineGuest(c DefineGuest, by Requester) *Refusal {
	if c.Definition == "" || len(c.Definition) > MaxDefinition {
		return refuse(Malformed, "the definition of guest %s has %d bytes: want 1 to %d",
			c.Name, len(c.Definition), MaxDefinition)
	}
	if refusal := c.Firmware.check(c.Name); refusal != nil {
		return refusal
	}
	if refusal := c.checkDisks(); refusal != nil {
		return refusal
	}
	g, known := s.Guests[c.Name]
	if known && g.Definition == c.Definition && g.GuestSpec == c.GuestSpec {
		return nil
	}
	former := g
	switch {
	case g.Running == c.Definition || c.SameHardwareAs == g.Runs():
		former.useLatestDefinition() // the running instance matches the new definition, so no restart is pending
	case g.Running == "" && len(g.MayRun) > 0 && g.Definition != c.Definition:
		former.Running, former.RunningMiB = g.Definition, g.MemoryMiB
		former.RunningDevice, former.RunningLocalDisk = g.HostDevice, g.LocalDisk
	}
	if refusal := s.setGuestSpec(c.GuestSpec, c.WantRunning); refusal != nil {
		return refusal
	}
	g = s.Guests[c.Name]
	changed := g.Definition != c.Definition
	if changed {
		g.Definition, g.Defined = c.Definition, s.Index
	}
	if !known {
		s.giveFirmware(&g, c.Firmware, by)
		s.recallDisks(&g, c)
	}
	if c.LocalDisk && g.DiskHost == "" {
		g.DiskHost = c.DiskHost
	}
	g.Running, g.RunningMiB = former.Running, former.RunningMiB
	g.RunningDevice, g.RunningLocalDisk = former.RunningDevice, former.RunningLocalDisk
	s.defineDisks(&g, c)
	g.forgetDetachedDisks()
	s.Guests[c.Name] = g
	what := fmt.Sprintf("guest %s defined, budget %d ms", c.Name, c.BudgetMs)
	if changed && g.Running != "" {
		what = fmt.Sprintf("guest %s redefined: the new hardware takes effect at its next start", c.Name)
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
		return refuse(MayStillRun, "cannot remove guest %s while it is started: run `bumpless guest stop %s` first",
			name, name)
	}
	for _, host := range sortedKeys(g.MayRun) {
		return refuse(MayStillRun, "guest %s may still run on host %s: wait until that host reports it as stopped",
			name, host)
	}
	// A later guest with the same name must not start at epoch 1 again, or an old instance could be mistaken for
	// an instance of the new guest.
	s.RemovedEpoch = max(s.RemovedEpoch, g.Epoch)
	s.rememberDisks(g)
	delete(s.Guests, name)
	s.Generation++
	s.note(by, Event{
		Kind:  EventGuestRemoved,
		Guest: name,
		Text:  fmt.Sprintf("guest %s removed; its disks are kept", name),
	})
	return nil
}

// HoldsMiB returns the memory that is reserved for the guest on its host, in MiB. That is the memory of the running
// instance or of the latest definition, whichever is larger.
func (g Guest) HoldsMiB() int { return max(g.MemoryMiB, g.RunningMiB) }

// useLatestDefinition forgets the previous instance's definition, so that the next instance uses Definition.
func (g *Guest) useLatestDefinition() {
	g.Running, g.RunningMiB, g.RunningDevice, g.RunningLocalDisk = "", 0, false, false
	g.forgetDetachedDisks()
}

// Tied reports whether the guest's current instance uses a device of its host.
func (g Guest) Tied() bool { return g.RunningDevice || g.HostDevice && g.Running == "" }
