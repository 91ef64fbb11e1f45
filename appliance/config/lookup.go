package config

import "slices"

// Guest returns the newest definition of the named guest.
func (s Site) Guest(name string) (Guest, bool) {
	i := slices.IndexFunc(s.Guests, func(g Guest) bool { return g.Name == name })
	if i < 0 {
		return Guest{}, false
	}
	return s.Guests[i], true
}

// Servers returns the names of the hosts that run guests.
func (s Site) Servers() (names []string) {
	for _, h := range s.Hosts {
		if h.Role == Server {
			names = append(names, h.Name)
		}
	}
	return names
}

// HostNames returns the names of all hosts.
func (s Site) HostNames() (names []string) {
	for _, h := range s.Hosts {
		names = append(names, h.Name)
	}
	return names
}

// WithoutGuests returns the site's settings and hosts only.
func (s Site) WithoutGuests() Site {
	s.Guests = nil
	return s
}

// WithGuest returns the site with g added, or in the place of the guest of the same name.
func (s Site) WithGuest(g Guest) Site {
	s = s.WithoutGuest(g.Name)
	s.Guests = append(s.Guests, g)
	return s
}

// WithoutGuest returns the site without the named guest.
func (s Site) WithoutGuest(name string) Site {
	s.Guests = slices.DeleteFunc(slices.Clone(s.Guests), func(g Guest) bool { return g.Name == name })
	return s
}
