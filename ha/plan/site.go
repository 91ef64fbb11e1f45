package plan

// site is Facts plus indexes for the lookups that the rules need.
type site struct {
	*Facts
	places     map[string]*place
	guests     map[string]*Guest
	groups     map[string][]*Guest
	on         map[string][]*Guest // by owner
	moving     map[string]*Move    // by guest
	ended      map[string]*Move    // by id
	departures map[[2]string]int   // by guest and host: number of recent moves away from the host
	anyOK      bool                // true if at least one host is known to be healthy
}

// place is a host together with totals for the guests on it.
type place struct {
	*Host
	guests  int
	usedMiB int
	ownCPUs int // number of CPUs that guests have for themselves
	leaving int // number of moves in progress away from the host
	copying int // number of those moves that have no standby, and so must copy all memory
}

// pair is a guest and a candidate destination host.
type pair struct {
	*site
	g *Guest
	h *place
}

func newSite(f *Facts) *site {
	s := &site{
		Facts:      f,
		places:     make(map[string]*place, len(f.Hosts)),
		guests:     make(map[string]*Guest, len(f.Guests)),
		groups:     map[string][]*Guest{},
		on:         map[string][]*Guest{},
		moving:     map[string]*Move{},
		ended:      map[string]*Move{},
		departures: map[[2]string]int{},
	}
	for i := range f.Hosts {
		s.places[f.Hosts[i].Name] = &place{Host: &f.Hosts[i]}
		s.anyOK = s.anyOK || f.Hosts[i].Health.State == OK
	}
	for i := range f.Guests {
		g := &f.Guests[i]
		s.guests[g.Name] = g
		s.on[g.Owner] = append(s.on[g.Owner], g)
		if g.Group != "" {
			s.groups[g.Group] = append(s.groups[g.Group], g)
		}
		for _, host := range g.On {
			if h := s.places[host]; h != nil {
				h.guests++
				h.usedMiB += g.MemoryMiB
				h.ownCPUs += g.OwnCPUs
			}
		}
	}
	for i := range f.Moves {
		m := &f.Moves[i]
		s.moving[m.Guest] = m
		if h := s.places[m.From]; h != nil {
			h.leaving++
			h.copying += btoi(!m.Standby)
		}
	}
	for i := range f.Past {
		m := &f.Past[i]
		s.ended[m.ID] = m
		if m.Outcome == Moved {
			s.departures[[2]string{m.Guest, m.From}]++
		}
	}
	return s
}

// isOn reports whether an instance of g may exist on the host.
func (g *Guest) isOn(host string) bool {
	for _, h := range g.On {
		if h == host {
			return true
		}
	}
	return false
}

// others returns the number of other guests on the host.
func (p pair) others() int {
	if p.g.isOn(p.h.Name) {
		return p.h.guests - 1
	}
	return p.h.guests
}

// takesApart reports whether the host can take the guest now and runs no other guest of the same redundancy group.
func (p pair) takesApart() bool {
	return p.partner() == nil && p.refuses() == "" && p.eligible()
}

// partner returns another guest of the same redundancy group that is on the candidate host, or nil.
func (p pair) partner() *Guest {
	if p.g.Group == "" {
		return nil
	}
	for _, o := range p.groups[p.g.Group] {
		if o.Name != p.g.Name && o.isOn(p.h.Name) {
			return o
		}
	}
	return nil
}
