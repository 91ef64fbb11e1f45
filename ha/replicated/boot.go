package replicated

import (
	"fmt"
	"slices"
)

// Bounds of what a host says of its machine.
const (
	MaxHardware    = 16 // addresses
	maxFormerBoots = 8
)

// AdmitBoot says which boot of a host may hold leases from now on. Only a leader
// proposes it, to its own log: it rests on what the leader granted, and to whom.
type AdmitBoot struct {
	Host string `json:"host"`
	// Boot is a random id that a machine makes after each power-on.
	Boot string `json:"boot"`
	// Hardware lists the permanent addresses of the machine's network ports. Two
	// machines never share one.
	Hardware []string `json:"hardware,omitempty"`
	// PrevIndex is Host.BootIndex when this boot was judged. The command may be entered late, when
	// another boot has been admitted since: it counts no more then.
	PrevIndex uint64 `json:"prev_index,omitempty"`
}

// SameMachine reports whether hardware identifies the machine that is admitted as h. See AdmitBoot.Hardware.
func (h Host) SameMachine(hardware []string) bool {
	return slices.ContainsFunc(h.Hardware, func(address string) bool { return slices.Contains(hardware, address) })
}

// bootSpeaks refuses what a machine says that is not, or no longer, the host it is named
// after. A witness asks for no lease, so that none of its boots is admitted.
func (s *State) bootSpeaks(c Command) *Refusal {
	h := s.Hosts[c.By.Name]
	admitted := h.Boot
	if h.Role != Server || c.Boot == "" || admitted == "" || c.Boot == admitted {
		return nil
	}
	return refuse(Stale, "host %s is the machine of boot %s: what boot %s says in its name does not count", c.By.Name, admitted, c.Boot)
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
		return refuse(Stale, "host %s is the machine of boot %s since entry %d: boot %s was judged before", c.Host, h.Boot, h.BootIndex, c.Boot)
	}
	if h.Boot != "" {
		others := slices.DeleteFunc(slices.Clone(h.PreviousBoots), func(boot string) bool { return boot == c.Boot })
		h.PreviousBoots = append(others, h.Boot)
		h.PreviousBoots = h.PreviousBoots[max(0, len(h.PreviousBoots)-maxFormerBoots):]
		h.Level = 0 // until it says so: it may have another release
	}
	if s.Drill.Runner == c.Host && !h.SameMachine(c.Hardware) {
		s.Drill.Displaced = true
	}
	h.Boot, h.BootIndex, h.Hardware = c.Boot, s.Index, slices.Clone(c.Hardware)
	s.Hosts[c.Host] = h
	s.note(by, Event{Kind: EventHostBooted, Host: c.Host, Text: fmt.Sprintf("host %s was booted (boot %s)", c.Host, c.Boot)})
	return nil
}
