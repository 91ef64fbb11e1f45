package replicated

import (
	"bumpless/ha/plan"
	"slices"
)

// AddHost adds a new or previously removed host to the site. It carries the host's addresses, so that the other hosts
// learn them from the cluster state.
type AddHost struct {
	HostSpec
	LogAddresses []string `json:"log_addresses,omitempty"`
	APIAddresses []string `json:"api_addresses,omitempty"`
}

// RemoveHost removes a host from the site and revokes its certificates. The host has no lease and no vote until it is
// added again. The command is refused if a guest may still run on the host.
type RemoveHost struct {
	Host   string `json:"host"`
	Reason string `json:"reason,omitempty"`
	// DiscardDisks confirms that the host may have the only current copy of a guest's local disks.
	DiscardDisks bool `json:"discard_disks,omitempty"`
}

func (s *State) addHost(c AddHost, by Requester) *Refusal {
	if len(c.LogAddresses) > MaxAddresses || len(c.APIAddresses) > MaxAddresses {
		return refuse(Malformed, "host %s has more than %d addresses", c.Name, MaxAddresses)
	}
	if refused := s.setHost(c.HostSpec, by); refused != nil {
		return refused
	}
	h := s.Hosts[c.Name]
	if h.Service == plan.Removed {
		h.Service, h.By = plan.InService, by
		s.note(by, Event{Kind: EventHostAdded, Host: c.Name, Text: "host " + c.Name + " added to the site again"})
	}
	h.LogAddresses, h.APIAddresses = slices.Clone(c.LogAddresses), slices.Clone(c.APIAddresses)
	s.Hosts[c.Name] = h
	s.Generation++
	return nil
}

func (s *State) removeHost(c RemoveHost, by Requester) *Refusal {
	h, refused := s.emptyHost(c.Host)
	if refused != nil || h.Service == plan.Removed {
		return refused
	}
	if refused := s.giveUpDisks(c.Host, c.DiscardDisks, by); refused != nil {
		return refused
	}
	if refused := s.retireCertificates(&h, by); refused != nil {
		return refused
	}
	h.Service, h.Sleep, h.By = plan.Removed, "", by
	s.changeHost(h, EventHostRemoved, "host "+c.Host+" removed from the site", c.Reason, by)
	return nil
}

// ReplaceHost retires the machine that has the name Host, its Raft member IDs (Members) and its certificates. That
// machine can no longer join, and another machine may take over its name.
type ReplaceHost struct {
	Host    string   `json:"host"`
	Members []string `json:"members,omitempty"`
	Reason  string   `json:"reason,omitempty"`
	// DiscardDisks is as in RemoveHost.
	DiscardDisks bool `json:"discard_disks,omitempty"`
}

// maxRetiredIDs is the maximum length of Host.RetiredIDs. The oldest ID is dropped first.
const maxRetiredIDs = 32

func (s *State) replaceHost(c ReplaceHost, by Requester) *Refusal {
	h, refused := s.emptyHost(c.Host)
	if refused != nil {
		return refused
	}
	if refused := s.giveUpDisks(c.Host, c.DiscardDisks, by); refused != nil {
		return refused
	}
	if refused := s.retireCertificates(&h, by); refused != nil {
		return refused
	}
	// A machine that was removed or asleep is no longer among the Raft members, so retire its recorded IDs too.
	admitted := slices.DeleteFunc([]string{h.Member, h.Boot}, func(id string) bool {
		return id == "" || slices.Contains(c.Members, id) || slices.Contains(h.RetiredIDs, id)
	})
	h.RetiredIDs = slices.Concat(h.RetiredIDs, c.Members, admitted)
	h.RetiredIDs = h.RetiredIDs[max(0, len(h.RetiredIDs)-maxRetiredIDs):]
	if h.Service == plan.Removed {
		h.Service, h.By = plan.InService, by
	}
	text := "the machine of host " + c.Host + " is retired; a replacement may join under the same name"
	s.changeHost(h, EventHostReplaced, text, c.Reason, by)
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

// emptyHost returns the named host, or a refusal if the host is unknown or may still have an instance of a guest.
func (s *State) emptyHost(name string) (Host, *Refusal) {
	h, ok := s.Hosts[name]
	if !ok {
		return h, UnknownHost(name)
	}
	for _, guest := range sortedKeys(s.Guests) {
		if _, may := s.Guests[guest].MayRun[name]; may {
			return h, refuse(MayStillRun, "guest %s runs on host %s, or is not proved stopped there: "+
				"run `bumpless host drain %s` first, or `bumpless host confirm-off %s` if the host is switched off",
				guest, name, name, name)
		}
	}
	return h, nil
}

// IsMember reports whether the named host has been added to the site and not removed.
func (s State) IsMember(host string) bool {
	h, known := s.Hosts[host]
	return known && h.Service != plan.Removed
}
