package replicated

import (
	"fmt"
	"slices"
)

// Limits on the machine identity that is stored for a host.
const (
	MaxHardware    = 16 // number of hardware addresses
	maxFormerBoots = 8
)

// AdmitBoot records which boot of a host, identified by its random boot ID, may hold leases from now on. This keeps two
// machines with the same host name from both running guests. Only the leader proposes it, and it is never forwarded,
// because it depends on the leases that this leader has granted.
type AdmitBoot struct {
	Host string `json:"host"`
	// Boot is a random ID that a machine generates after each power-on.
	Boot string `json:"boot"`
	// Member is the machine's Raft member ID.
	Member string `json:"member,omitempty"`
	// Hardware lists the permanent addresses of the machine's network ports. See SameMachine.
	Hardware []string `json:"hardware,omitempty"`
	// PrevIndex is the Host.BootIndex on which the leader based its decision. The command is refused if it is
	// committed late, after another boot has been admitted.
	PrevIndex uint64 `json:"prev_index,omitempty"`
}

// SameMachine reports whether the network port addresses in hardware belong to the machine that the cluster has
// accepted as host h. See AdmitBoot.Hardware.
func (h Host) SameMachine(hardware []string) bool { return SameMachine(h.Hardware, hardware) }

// checkSender refuses a command that is based on another Raft log or comes from a replaced machine. It also refuses a
// command whose boot ID differs from the ID that the cluster has accepted for the proposing host (see AdmitBoot).
// Witnesses are exempt from that, because they request no leases and so never have an accepted boot ID.
func (s *State) checkSender(c Command) *Refusal {
	if c.Log != "" && c.Log != s.Site.ID {
		return refuse(Stale, "the command is based on the Raft log %.80s, but this log is %s", c.Log, s.Site.ID)
	}
	if s.Retired(c.By.Name, Identity{Boot: c.Boot}) {
		return refuse(Stale, "%s", RetiredText(c.By.Name))
	}
	h := s.Hosts[c.By.Name]
	admitted := h.Boot
	if h.Role != Server || c.Boot == "" || admitted == "" || c.Boot == admitted {
		return nil
	}
	return refuse(Stale, "host %s has rebooted, or a second machine uses its name; the command is ignored", c.By.Name)
}

func (s *State) admitBoot(c AdmitBoot, by Requester) *Refusal {
	h, ok := s.Hosts[c.Host]
	if !ok {
		return UnknownHost(c.Host)
	}
	if h.Boot == c.Boot {
		return nil
	}
	if h.BootIndex != c.PrevIndex {
		return refuse(Stale,
			"host %s was admitted with boot %s at entry %d, so the earlier admission of boot %s is outdated",
			c.Host, h.Boot, h.BootIndex, c.Boot)
	}
	if h.Boot != "" {
		others := slices.DeleteFunc(slices.Clone(h.PreviousBoots), func(boot string) bool { return boot == c.Boot })
		h.PreviousBoots = append(others, h.Boot)
		h.PreviousBoots = h.PreviousBoots[max(0, len(h.PreviousBoots)-maxFormerBoots):]
		// The host may have booted another release, so its feature level is unknown until the host reports the level
		// again.
		h.Level = 0
	}
	if s.Drill.Runner == c.Host && !h.SameMachine(c.Hardware) {
		s.Drill.Displaced = true
	}
	h.Boot, h.BootIndex, h.Member, h.Hardware = c.Boot, s.Index, c.Member, slices.Clone(c.Hardware)
	s.Hosts[c.Host] = h
	s.note(by, Event{
		Kind: EventHostBooted,
		Host: c.Host,
		Text: fmt.Sprintf("host %s was booted (boot %s)", c.Host, c.Boot),
	})
	return nil
}
