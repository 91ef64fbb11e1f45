package config

import (
	"errors"
	"strings"
)

// ParseGuest parses a guest definition and validates it against the site. A definition has the same fields as an
// entry of Site.Guests. name is the file name used in errors. others are the site's other guests, whose MAC
// addresses and disks the new guest must not reuse.
func (s Site) ParseGuest(name string, b []byte, others []Guest) (Guest, error) {
	var g Guest
	d, err := decode(name, b, &g)
	if err != nil {
		return Guest{}, withKind("definition", err)
	}
	s.Guests = append([]Guest{g}, others...)
	s.guestDefaults(&g, "$", d.has)
	c := checker{document: d}
	seen := map[string]string{}
	for _, o := range others {
		if o.Name == g.Name {
			continue // skip a guest with the same name, because the cluster decides how to handle that conflict
		}
		for _, p := range o.AllPorts() {
			seen["mac "+strings.ToLower(p.MAC)] = "guest " + o.Name
		}
		for _, disk := range o.Disks {
			if !disk.ReadOnly() {
				seen["disk "+disk.Path] = "guest " + o.Name
			}
		}
	}
	c.guest("$", g, s, seen)
	if err := errors.Join(c.found...); err != nil {
		return Guest{}, withKind("definition", err)
	}
	return g, nil
}

// withKind sets the Kind of each *Error in err, and returns err.
func withKind(kind string, err error) error {
	if joined, is := err.(interface{ Unwrap() []error }); is {
		for _, one := range joined.Unwrap() {
			withKind(kind, one)
		}
	}
	if e, is := err.(*Error); is {
		e.Kind = kind
	}
	return err
}
