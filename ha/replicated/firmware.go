package replicated

// KeepVariables is a host's own word what the UEFI variables of a guest's copy there are: the
// host that takes the guest over has them from the log. A planned move brings them along.
type KeepVariables struct {
	Host     string `json:"host"`
	Guest    string `json:"guest"`
	Instance uint64 `json:"instance"`
	// Variables, compressed. The log does not read them.
	Variables []byte `json:"variables"`
}

// MaxVariables bounds KeepVariables.Variables, in bytes: an OVMF with Microsoft's keys has 10 KiB.
const MaxVariables = 32 << 10

func (s *State) keepVariables(c KeepVariables, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if by.Name != c.Host {
		return refuse(NotAllowed, "%s cannot say which UEFI variables guest %s has on host %s: only the host itself can", by.Name, c.Guest, c.Host)
	}
	if len(c.Variables) == 0 || len(c.Variables) > MaxVariables {
		return refuse(Malformed, "the UEFI variables of guest %s have %d bytes: want 1 to %d", c.Guest, len(c.Variables), MaxVariables)
	}
	if g.Owner != c.Host || g.Instance != c.Instance {
		return refuse(Stale, "guest %s has left host %s since", c.Guest, c.Host)
	}
	g.Variables, g.VariablesOf = c.Variables, c.Host
	s.Guests[c.Guest] = g
	return nil
}
