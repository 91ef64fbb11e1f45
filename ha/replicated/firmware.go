package replicated

// KeepVariables stores the UEFI variables of a guest's instance in the cluster state, so that they survive a failover.
// Only the instance's host may propose it. A planned move transfers the variables directly.
type KeepVariables struct {
	Host     string `json:"host"`
	Guest    string `json:"guest"`
	Instance uint64 `json:"instance"`
	// Variables holds the compressed variable store. This package does not parse it.
	Variables []byte `json:"variables"`
}

// MaxVariables is the maximum size of KeepVariables.Variables in bytes. OVMF with Microsoft's keys needs 10 KiB.
const MaxVariables = 32 << 10

func (s *State) keepVariables(c KeepVariables, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if by.Name != c.Host {
		return refuse(NotAllowed,
			"%s cannot report the UEFI variables of guest %s on host %s: only the host itself can",
			by.Name, c.Guest, c.Host)
	}
	if len(c.Variables) == 0 || len(c.Variables) > MaxVariables {
		return refuse(Malformed, "the UEFI variables of guest %s have %d bytes: want 1 to %d",
			c.Guest, len(c.Variables), MaxVariables)
	}
	if g.Owner != c.Host || g.Instance != c.Instance {
		return refuse(Stale, "the reported instance of guest %s no longer runs on host %s", c.Guest, c.Host)
	}
	g.Variables, g.VariablesOf = c.Variables, c.Host
	s.Guests[c.Guest] = g
	return nil
}
