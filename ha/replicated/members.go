package replicated

import "slices"

// AddHost takes a host into the site, for the first time or again. The addresses are those
// of the site file where the order was given, so that the others' files need not change.
type AddHost struct {
	HostSpec
	LogAddresses []string `json:"log_addresses,omitempty"`
	APIAddresses []string `json:"api_addresses,omitempty"`
}

// RemoveHost takes a host out of the site: it gets no lease and has no vote until it is
// added again. Nothing may run there.
type RemoveHost struct {
	Host   string `json:"host"`
	Reason string `json:"reason,omitempty"`
}

func (s *State) addHost(c AddHost, by Requester) *Refusal {
	if len(c.LogAddresses) > MaxAddresses || len(c.APIAddresses) > MaxAddresses {
		return refuse(Malformed, "host %s has more than %d addresses", c.Name, MaxAddresses)
	}
	if refused := s.setHost(c.HostSpec, by); refused != nil {
		return refused
	}
	h := s.Hosts[c.Name]
	if h.Service == Removed {
		h.Service, h.By = InService, by
		s.note(by, Event{Kind: EventHostAdded, Host: c.Name, Text: "host " + c.Name + " taken into the site again"})
	}
	h.LogAddresses, h.APIAddresses = slices.Clone(c.LogAddresses), slices.Clone(c.APIAddresses)
	s.Hosts[c.Name] = h
	s.Generation++
	return nil
}

func (s *State) removeHost(c RemoveHost, by Requester) *Refusal {
	h, refused := s.emptyHost(c.Host)
	if refused != nil || h.Service == Removed {
		return refused
	}
	h.Service, h.Sleep, h.By = Removed, "", by
	s.changeHost(h, EventHostRemoved, "host "+c.Host+" removed from the site", c.Reason, by)
	return nil
}

// ReplaceHost gives the machine of that name up, with its logs (Members). It takes no part
// any more, and another machine may have its name.
type ReplaceHost struct {
	Host    string   `json:"host"`
	Members []string `json:"members,omitempty"`
	Reason  string   `json:"reason,omitempty"`
}

// maxGivenUp bounds Host.RetiredIDs; the oldest is forgotten first.
const maxGivenUp = 16

func (s *State) replaceHost(c ReplaceHost, by Requester) *Refusal {
	h, refused := s.emptyHost(c.Host)
	if refused != nil {
		return refused
	}
	h.RetiredIDs = append(slices.Clone(h.RetiredIDs), c.Members...)
	h.RetiredIDs = h.RetiredIDs[max(0, len(h.RetiredIDs)-maxGivenUp):]
	if h.Service == Removed {
		h.Service, h.By = InService, by
	}
	s.changeHost(h, EventHostReplaced, "the machine of host "+c.Host+" is given up, another one may take its name", c.Reason, by)
	return nil
}

func (s *State) changeHost(h Host, kind EventKind, what, reason string, by Requester) {
	if reason != "" {
		what += " (" + reason + ")"
	}
	s.Hosts[h.Name] = h
	s.Generation++
	s.note(by, Event{Kind: kind, Host: h.Name, Text: what})
}

// emptyHost refuses one on which a copy of a guest may exist.
func (s *State) emptyHost(name string) (Host, *Refusal) {
	h, ok := s.Hosts[name]
	if !ok {
		return h, UnknownHost(name)
	}
	for _, guest := range sortedKeys(s.Guests) {
		if _, may := s.Guests[guest].MayRun[name]; may {
			return h, refuse(MayStillRun, "guest %s runs on host %s, or is not proved stopped there: `bumpless drain %s` first; if the host is switched off, `bumpless confirm-off %s`", guest, name, name, name)
		}
	}
	return h, nil
}

// IsMember reports whether the named host has been added to the site and not removed.
func (s State) IsMember(host string) bool {
	h, known := s.Hosts[host]
	return known && h.Service != Removed
}
